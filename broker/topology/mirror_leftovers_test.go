package topology

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

func TestFinishExchangeKeepsTheHiddenQueuesAndNeverReplacesANewerExchange(t *testing.T) {
	delayed := func(name string, id queue.ID, serial uint64) putExchange {
		return putExchange{Exchange{
			VHost: "/", Name: name, Type: Delayed, Durable: true, Arguments: Arguments{"x-delayed-type": "fanout"}, DelayQueue: id, Serial: serial,
		}, 1}
	}
	for seed := range uint64(16) {
		r, top := rand.New(rand.NewPCG(seed, 0)), New()
		old, newer := delayed("x", 1, 100), r.IntN(3) == 0
		if newer {
			old.exchange.Serial = 300
		}
		if r.IntN(2) == 0 {
			old = putExchange{exchange: Exchange{VHost: "/", Name: "x", Type: Fanout, Serial: old.exchange.Serial}}
		}
		for _, s := range []mirrorStep{
			old, delayed("warren.pending.2.x", 2, 200),
			putBinding{Binding{VHost: "/", Source: "amq.topic", Destination: "x", ToExchange: true, Serial: 150}},
			putBinding{Binding{VHost: "/", Source: "warren.pending.2.x", Destination: "amq.direct", ToExchange: true, Serial: 401}},
		} {
			if _, err := top.ApplyMirror(encodeStep(s)); err != nil {
				t.Fatal(err)
			}
		}
		before := top.AppendSnapshot(nil)
		c, err := DecodeCommand(EncodeCommand(FinishExchange{"/", "warren.pending.2.x"}))
		if err != nil {
			t.Fatal(err)
		}
		result, err := top.Apply(c)
		if (err != nil) != newer || newer != bytes.Equal(before, top.AppendSnapshot(nil)) {
			t.Fatalf("seed %d: the other exchange is newer: %t; got %v", seed, newer, err)
		}
		if newer {
			continue
		}
		checkIndexes(t, top)
		want := "[]"
		if old.exchange.DelayQueue != 0 {
			want = "[exchange 'warren.replaced.1.x' in vhost '/']"
		}
		if got := fmt.Sprint(top.Leftovers()); got != want || top.Exchange("/", "x").DelayQueue != 2 {
			t.Errorf("seed %d: the leftovers are %s, and x is %+v", seed, got, top.Exchange("/", "x"))
		}
		if len(top.BindingsFrom("/", "x")) != 1 || len(top.BindingsFrom("/", "amq.topic")) != 0 {
			t.Errorf("seed %d: the bindings are %v", seed, top.Bindings("/"))
		}
		if slices.ContainsFunc(result.Changes, func(c Change) bool { return c.Kind == QueueRemoved }) {
			t.Errorf("seed %d: a queue is reported as removed", seed)
		}
	}
}

func TestFinishExchangeKeepsTheBindingsMadeAfterThePromotion(t *testing.T) {
	delayed := Exchange{VHost: "/", Name: "x", Type: Delayed, Arguments: Arguments{"x-delayed-type": "fanout"}, DelayQueue: 1, Serial: 100}
	for name, c := range map[string]struct {
		old     Exchange
		routing string // of the pending exchange
		refused bool
	}{
		"plain":           {old: Exchange{VHost: "/", Name: "x", Type: Fanout, Serial: 100}, routing: "direct"},
		"delayed":         {old: delayed, routing: "direct"},
		"invalid binding": {old: delayed, routing: "x-consistent-hash", refused: true},
	} {
		top, pending := New(), delayed
		pending.Name, pending.Arguments, pending.DelayQueue, pending.Serial = "warren.pending.2.x", Arguments{"x-delayed-type": c.routing}, 2, 200
		binding := func(source, destination, key string) Binding {
			return Binding{VHost: "/", Source: source, Destination: destination, ToExchange: true, RoutingKey: key}
		}
		copied := binding("x", "amq.direct", "copied")
		copied.Serial = 101
		for _, s := range []mirrorStep{putExchange{c.old, uint64(c.old.DelayQueue)}, putBinding{copied}, putExchange{pending, 1}} {
			if _, err := top.ApplyMirror(encodeStep(s)); err != nil {
				t.Fatal(err)
			}
		}
		later := []Binding{binding("x", "amq.direct", "out"), binding("amq.topic", "x", "in"), binding("x", "x", "loop")}
		for _, b := range later {
			if _, err := top.Apply(Bind{Binding: b}); err != nil {
				t.Fatal(err)
			}
		}
		before := top.AppendSnapshot(nil)
		_, err := top.Apply(FinishExchange{"/", pending.Name})
		if (err != nil) != c.refused || bytes.Equal(before, top.AppendSnapshot(nil)) != c.refused {
			t.Fatalf("%s: got the error %v, want a refusal without a change: %t", name, err, c.refused)
		}
		checkIndexes(t, top)
		for _, b := range later {
			if !top.Bound(&b) {
				t.Errorf("%s: the binding %q is lost", name, b.RoutingKey)
			}
		}
		if top.Bound(&copied) != c.refused {
			t.Errorf("%s: the binding that the primary had deleted exists: %t", name, !c.refused)
		}
	}
}

func TestLeftoverQueueAgreesWithTheList(t *testing.T) {
	top := New()
	q := Queue{ID: 1, VHost: "/", Name: "q", Durable: true, Group: 1}
	successor := q
	successor.ID = 2
	for _, s := range []mirrorStep{putQueue{q}, setAside{1, "amq.kept.1.q"}, putQueue{successor}} {
		if _, err := top.ApplyMirror(encodeStep(s)); err != nil {
			t.Fatal(err)
		}
	}
	if l := top.LeftoverQueue(1); !slices.Equal(top.Leftovers(), []Leftover{l}) || l.Successor != top.QueueByID(2) {
		t.Errorf("got %v, but the list is %v", l, top.Leftovers())
	}
	for _, id := range []queue.ID{2, 3} {
		if l := top.LeftoverQueue(id); l.Queue != nil {
			t.Errorf("queue %d is the leftover %v", id, l)
		}
	}
}
