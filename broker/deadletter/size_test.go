package deadletter

import (
	"strconv"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// Every x-death entry repeats the CC keys. Without a limit, a message with a large CC header would outgrow a Raft log entry.
func TestXDeathHeaderSizeIsBounded(t *testing.T) {
	const headerBytes = 3 << 20
	m := queue.Message{TTL: queue.NoTTL, Properties: encodeProperties(t, wire.Properties{
		Headers: wire.Table{"CC": []any{strings.Repeat("k", headerBytes)}},
	})}
	for i := range 8 {
		name := strconv.Itoa(i)
		l := write(t, queue.Settings{Name: name, DeadLetters: true}, queue.Rejected, died, m)
		if m = l.Message; len(m.Properties) > headerBytes+16<<20 || l.Deaths[0].Queue != name || len(l.Deaths) != min(i+1, 5) {
			t.Fatalf("after %d deaths: %d bytes of properties, %d entries, the first of queue %s", i+1, len(m.Properties), len(l.Deaths), l.Deaths[0].Queue)
		}
	}
}
