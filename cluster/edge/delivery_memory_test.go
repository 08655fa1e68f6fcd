package edge

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/inflight"
)

// memoryRig is a consumerRig whose engine and consuming edge share a budget of 2 MiB.
type memoryRig struct {
	*consumerRig
	memory    *budget.Budget
	consuming *Edge
}

func newMemoryRig(t *testing.T, remote bool) *memoryRig {
	r := &memoryRig{consumerRig: newConsumerRig(t), memory: budget.New(2 << 20)}
	r.consuming = r.edge
	if remote {
		r.consuming = remoteEdge(t, r.edge)
	}
	synctest.Wait()
	r.consuming.cfg.Memory = r.memory
	r.changeLeader()
	return r
}

func (r *memoryRig) changeLeader() {
	r.stop()
	r.stop = r.l.lead(r.log, leader.Config{
		Memory: r.memory,
		Edges:  func() []leader.EdgeID { return []leader.EdgeID{r.consuming.cfg.Self} },
		Announce: func(context.Context, leader.EdgeID) (bool, error) {
			_, term, _ := r.l.Engine(1)
			return r.consuming.Announced(1, term, "self"), nil
		},
	})
	time.Sleep(time.Second)
}

func (r *memoryRig) wantNoMemoryHeld() {
	r.t.Helper()
	time.Sleep(time.Second)
	for _, use := range []budget.Use{budget.Reading, budget.Delivering} {
		if u := r.memory.Status().Uses[use]; u.Bytes != 0 || u.Waiting != 0 {
			r.t.Errorf("memory is still in use: %+v", u)
		}
	}
}

// stalledConsumer reads its deliveries only when the test calls read.
type stalledConsumer struct {
	hold
	sub    *Subscription
	memory *inflight.Holder
}

func (r *memoryRig) consume(c leader.Consumer) *stalledConsumer {
	k := &stalledConsumer{memory: inflight.NewHolder(r.memory, "/", 1)}
	c.Messages, c.Bytes = -1, 1<<30
	var err error
	k.sub, err = r.consuming.Consume(r.t.Context(), rigQueue, c, k.memory, k)
	must(r.t, err)
	return k
}

func (k *stalledConsumer) read() []leader.Delivery {
	list := k.take()
	for _, d := range list {
		k.sub.Settle(leader.Ack, one(d.Seq))
	}
	k.memory.Release(leader.TotalCost(list))
	return list
}

// Consumers read at random, while links break and leaders change. Every message must arrive once and in order.
func TestDeliveriesStayWithinTheMemoryBudget(t *testing.T) {
	first := leader.Start{From: leader.FromFirst}
	for seed, test := range []struct {
		name     string
		settings queue.Settings
		consumer leader.Consumer
	}{
		{name: "local"},
		{name: "remote"},
		{name: "no-ack", consumer: leader.Consumer{NoAck: true}},
		{name: "filter", consumer: leader.Consumer{Filter: "color IS NULL"}},
		{name: "groups", settings: queue.Settings{GroupKey: queue.GroupByRoutingKey}},
		{name: "stream", settings: queue.Settings{Stream: true}, consumer: leader.Consumer{Start: first}},
		{name: "browser", consumer: leader.Consumer{Start: first, Browse: true}},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const messages = 30
				r, rng := newMemoryRig(t, test.name == "remote"), rand.New(rand.NewPCG(uint64(seed), 0))
				must(t, r.edge.Configure(t.Context(), rigQueue, test.settings))
				consumers := []*stalledConsumer{r.consume(test.consumer), r.consume(test.consumer), r.consume(test.consumer)}
				for i := range messages {
					r.publish(strings.Repeat("x", []int{10, 30 << 10, 300 << 10}[i%3]))
				}
				missing, last := messages, map[*stalledConsumer]uint64{}
				if test.consumer.Start == first {
					missing *= len(consumers)
				}
				for step := 0; missing > 0 && step < 500; step++ {
					time.Sleep(50 * time.Millisecond)
					synctest.Wait()
					if held := r.memory.Status().Uses[budget.Delivering].Bytes; held > 2<<20 {
						t.Fatalf("deliveries hold %d bytes", held)
					}
					[]func(){r.changeLeader, func() { r.breakLink() }, func() {}}[step%3]()
					k := consumers[rng.IntN(len(consumers))]
					for _, d := range k.read() {
						if d.Seq <= last[k] {
							t.Fatalf("message %d arrived after message %d", d.Seq, last[k])
						}
						last[k], missing = d.Seq, missing-1
					}
				}
				if waits := r.memory.Status().Uses[budget.Delivering].Waits; missing != 0 || waits == 0 {
					t.Errorf("%d deliveries are missing after %d waits for memory", missing, waits)
				}
				r.wantNoMemoryHeld()
			})
		})
	}
}

func TestAGetWithoutMemoryLeavesItsMessageInTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, body := newMemoryRig(t, true), strings.Repeat("x", 300<<10)
		other, memory := inflight.NewHolder(r.memory, "/", 1), inflight.NewHolder(r.memory, "/", 1)
		other.TryReserve(2<<20, 2<<20)
		r.publish(body, "second")
		synctest.Wait()
		r.consume(leader.Consumer{NoAck: true}).sub.Release(leader.Interrupt) // a waiting consumer leaves
		_, _, err := r.consuming.Fetch(t.Context(), rigQueue, inflight.Get{NoAck: true, Memory: memory})
		short, ok := errors.AsType[*inflight.Shortage](err)
		if !ok {
			t.Fatalf("Get returned %v, want a shortage", err)
		}
		granted := make(chan struct{})
		memory.Reserve(short.Cost, func() { close(granted) })
		other.End()
		<-granted
		got, _, err := r.consuming.Fetch(t.Context(), rigQueue, inflight.Get{NoAck: true, Memory: memory})
		if err != nil || string(got.Delivery.Message.Body) != body || got.Delivery.Redelivered || got.Remaining != 1 {
			t.Fatalf("Get returned %d bytes, %d remaining messages and the error %v", len(got.Delivery.Message.Body), got.Remaining, err)
		}
		memory.ReleaseAll()
		r.wantNoMemoryHeld()
	})
}
