package leader_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/broker/wire"
)

// scatteredSink acknowledges deliveries whose numbers need not be consecutive.
type scatteredSink struct{ sink }

func (s *scatteredSink) Send(ev leader.Event) {
	ds, ok := ev.(leader.Deliveries)
	if !ok {
		return
	}
	spans, cost := make([]leader.Span, len(ds.List)), int64(0)
	for i := range ds.List {
		spans[i] = leader.Span{First: ds.List[i].Seq, Last: ds.List[i].Seq}
		cost += ds.List[i].Cost()
	}
	s.number++
	_ = s.at.Request(leader.Settle{Sub: ds.Sub, Queue: q1, Number: s.number, Answer: leader.Ack, Spans: spans})
	_ = s.at.Request(leader.Credit{Sub: ds.Sub, Messages: len(ds.List), Bytes: cost})
	if s.left -= len(ds.List); s.left == 0 {
		s.done <- struct{}{}
	}
}

// BenchmarkGroups sends messages with 10,000 keys to 50 consumers. An operation is one message. It covers only the
// engine and the state machine, which are a small part of what a message costs a node.
func BenchmarkGroups(b *testing.B) {
	b.Run("plain", func(b *testing.B) { benchGroups(b, "") })
	b.Run("grouped", func(b *testing.B) { benchGroups(b, "header:key") })
}

func benchGroups(b *testing.B, key queue.GroupKey) {
	const keys, consumers, prefetch, batch = 10_000, 50, 20, 2000
	messages := make([]queue.Message, keys)
	for i := range messages {
		messages[i] = withHeaders(b, string(make([]byte, 64)), wire.Table{"key": fmt.Sprint("customer-", i)})
	}
	var engine *leader.Engine
	log := transient.NewLog(1<<30, func(touched []queue.ID) { engine.Applied(touched) })
	engine = leader.New(leader.Config{Log: log})
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- engine.Run(ctx) }()
	defer func() { stop(); <-ended }()
	if err := engine.Configure(b.Context(), q1, queue.Settings{GroupKey: key}); err != nil {
		b.Fatal(err)
	}
	s := &scatteredSink{sink{done: make(chan struct{})}}
	var err error
	if s.at, err = engine.Attach(leader.EdgeID{Node: "a", Epoch: 1}, s); err != nil {
		b.Fatal(err)
	}
	_ = s.at.Request(leader.Resumed{})
	for sub := range uint64(consumers) {
		_ = s.at.Request(leader.Subscribe{Sub: sub + 1, Queue: q1, Consumer: consumer(prefetch)})
	}
	rng := rand.New(rand.NewPCG(1, 1))
	b.ReportAllocs()
	b.ResetTimer()
	for n := 0; n < b.N; n += batch {
		s.left = batch
		var batched queue.Builder
		for range batch {
			batched.Add([]queue.ID{q1}, &messages[rng.IntN(keys)])
		}
		engine.Publish(batched.Seal(queue.Session{Incarnation: 1, Epoch: 1}, uint64(n/batch+1)), func(queue.Answer, error) {})
		<-s.done
	}
}
