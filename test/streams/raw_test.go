//go:build long

package streams

import (
	"testing"

	"github.com/warrenmq/warren/test/cluster"
	raw "github.com/warrenmq/warren/test/streamclient"
)

// login opens a connection for raw frames.
func login(t *testing.T, n *cluster.Node) *raw.Client {
	c := raw.New(dial(t, n.Stream))
	check(t, c.Login("guest", "guest"))
	return c
}

func do(t *testing.T, c *raw.Client, key raw.Key, fields ...any) *raw.Frame {
	t.Helper()
	f, err := c.Do(key, fields...)
	check(t, err)
	return f
}

// readAll returns all entries of a stream that is not empty.
func readAll(t *testing.T, n *cluster.Node, stream string) (entries []raw.Entry) {
	c := login(t, n)
	stats, last := do(t, c, raw.StreamStats, stream), uint64(0)
	for range stats.Uint32() {
		name, value := stats.Text(), stats.Uint64()
		if name == "committed_offset" {
			last = value
		}
	}
	do(t, c, raw.Subscribe, uint8(0), stream, raw.First, uint16(10))
	for {
		f, err := c.Expect(raw.Deliver)
		check(t, err)
		chunk, err := f.Chunk()
		check(t, err)
		entries = append(entries, chunk.Entries...)
		end := entries[len(entries)-1]
		if end.Offset+uint64(max(end.Records, 1)) > last {
			return entries
		}
		check(t, c.Send(raw.Credit, uint8(0), uint16(1)))
	}
}
