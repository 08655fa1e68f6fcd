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
			putBinding{Binding{VHost: "/", Source: "amq.topic", Destination: "x", ToExchange: true, Serial: 400}},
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
