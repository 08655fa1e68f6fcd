//go:build long

package streams

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	raw "github.com/warrenmq/warren/test/streamclient"
)

// resender is a named producer that keeps a window of entries in flight. After a failure, it resends from the first unconfirmed ID.
// It never queries its sequence, so only deduplication prevents duplicates.
type resender struct {
	addresses []string
	stream    string
	confirmed atomic.Uint64 // all lower IDs are confirmed
	sent      uint64        // no ID from this one on has been sent
	resent    int
}

// run publishes until ctx ends, and then until all entries are confirmed or the test ends. Failures are expected, and cause a reconnect.
func (r *resender) run(ctx, test context.Context) {
	for test.Err() == nil {
		err := r.connection(ctx)
		if err == nil {
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func (r *resender) connection(ctx context.Context) error {
	const window, perFrame = 200, 10
	conn, err := net.DialTimeout("tcp", r.addresses[rand.IntN(len(r.addresses))], timeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	c := raw.New(conn)
	if err := c.Login("guest", "guest"); err != nil {
		return err
	}
	if _, err := c.Do(raw.DeclarePublisher, uint8(0), "p", r.stream); err != nil {
		return err
	}
	next, confirmed := r.confirmed.Load(), map[uint64]bool{}
	r.resent += int(r.sent - next)
	for ctx.Err() == nil || r.confirmed.Load() < r.sent {
		for next < r.confirmed.Load()+window && (ctx.Err() == nil || next < r.sent) {
			fields := []any{uint8(0), uint32(perFrame)}
			for range perFrame {
				fields = append(fields, next, []byte(strconv.FormatUint(next, 10)))
				next++
			}
			r.sent = max(r.sent, next)
			if err := c.Send(raw.Publish, fields...); err != nil {
				return err
			}
		}
		f, err := c.Receive()
		if err != nil {
			return err
		}
		if f.Key != raw.PublishConfirm {
			return fmt.Errorf("received %s", f.Key)
		}
		f.Uint8()
		for _, id := range raw.List(f, f.Uint64) {
			confirmed[id] = true
		}
		for confirmed[r.confirmed.Load()] {
			delete(confirmed, r.confirmed.Add(1)-1)
		}
	}
	return nil
}

func TestNamedProducerResendsThroughLeaderKills(t *testing.T) {
	w := start(t, cluster.Options{})
	r := &resender{addresses: streamAddresses(w), stream: "s"}
	do(t, login(t, w.Nodes[0]), raw.Create, r.stream, raw.Map{"stream-max-segment-size-bytes", "1000000"})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.run(ctx, t.Context())
	}()
	progress := func() {
		t.Helper()
		goal := r.confirmed.Load() + 500
		await(t, "the producer gets more confirms", func() bool { return r.confirmed.Load() > goal })
	}
	for range 20 {
		leader, err := w.QueueLeader(limited(t), r.stream)
		check(t, err)
		progress()
		check(t, leader.Kill())
		progress()
		check(t, w.Start(limited(t)))
		check(t, w.AwaitWhole(limited(t)))
	}
	stop()
	take(t, "the last confirms", done)
	t.Logf("published %d entries, and resent %d", r.sent, r.resent)
	if r.resent == 0 {
		t.Error("no entry was resent, so the test proves nothing")
	}
	for _, n := range w.Nodes {
		entries := readAll(t, n, r.stream)
		for i, e := range entries {
			if e.Offset != uint64(i) || string(e.Data) != strconv.Itoa(i) {
				t.Fatalf("entry %d on %s is %q at offset %d", i, n.Name, e.Data, e.Offset)
			}
		}
		if uint64(len(entries)) != r.sent {
			t.Errorf("%s has %d entries, want %d", n.Name, len(entries), r.sent)
		}
	}
}
