package outbox

import (
	"bytes"
	"testing"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/internal/jmstopic"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

func FuzzParseTailRecord(f *testing.F) {
	f.Add((&TailRecord{Source: 1, Count: 2, RoutingKey: "k", Properties: []byte{0, 0}, Body: []byte("b")}).encode())
	f.Add(bytes.Repeat([]byte{0xff}, tailHeaderBytes))
	f.Fuzz(func(t *testing.T, in []byte) {
		r, err := ParseTailRecord(in)
		if err == nil && !bytes.Equal(r.encode(), in) {
			t.Fatalf("% x came back as % x", in, r.encode())
		}
	})
}

func TestOnlyQueuesNamedByTheBrokerAreTails(t *testing.T) {
	arguments := topology.Arguments{topology.TailArgument: "x", "x-name-prefix": topology.TailPrefix + "A"}
	generated, err := topology.ServerName([16]byte{}, arguments)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{topology.TailPrefix + "A": true, generated: false, "q": false} {
		f, q := NewFirehose("n", 4096), &topology.Queue{ID: 1, VHost: "/", Name: name, Exclusive: true, Arguments: arguments}
		f.Changed([]topology.Change{{Kind: topology.QueueAdded, VHost: "/", Queue: q}})
		if f.Wants("/") != want {
			t.Errorf("queue %s is a tail: %v, want %v", name, !want, want)
		}
		f.Changed([]topology.Change{{Kind: topology.QueueRemoved, VHost: "/", Queue: q}})
		if f.Wants("/") {
			t.Errorf("queue %s is still a tail after its deletion", name)
		}
	}
}

func TestATailOmitsTemporaryTopics(t *testing.T) {
	const private = jmstopic.TemporaryPrefix + "a"
	for _, c := range []struct {
		exchange, key string
		copies        int
	}{{jmstopic.Exchange, private, 0}, {jmstopic.Exchange, "public", 1}, {"other", private, 1}} {
		f := NewFirehose("n", 4096)
		q := &topology.Queue{ID: 1, VHost: "/", Name: topology.TailPrefix + "A", Exclusive: true, Arguments: topology.Arguments{topology.TailArgument: c.exchange}}
		f.Changed([]topology.Change{{Kind: topology.QueueAdded, VHost: "/", Queue: q}})
		f.Published(&core.Info{VHost: "/"}, 1, &queue.Message{Exchange: c.exchange, RoutingKey: c.key, Properties: []byte{0, 0}}, nil)
		if len(f.waiting) != c.copies {
			t.Errorf("key %s on %s: %d copies, want %d", c.key, c.exchange, len(f.waiting), c.copies)
		}
	}
}
