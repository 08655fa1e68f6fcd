package deadletter

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

func TestADeadLetterKeepsALongKeyButDoesNotRepeatItInXDeath(t *testing.T) {
	m := &queue.Message{RoutingKey: strings.Repeat("k", 60_000), Properties: []byte{0, 0}, TTL: queue.NoTTL}
	l, err := Write(&queue.Settings{Name: "q"}, queue.Rejected, died, m)
	if err != nil {
		t.Fatal(err)
	}
	if l.Message.RoutingKey != m.RoutingKey || len(l.Message.Properties) > 1000 {
		t.Errorf("the key has %d bytes, and the properties have %d", len(l.Message.RoutingKey), len(l.Message.Properties))
	}
}
