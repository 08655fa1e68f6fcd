package workload

import (
	"cmp"
	"context"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

const (
	txInput   = "tx-input"
	txOutput  = "tx-output"
	txLimited = "tx-limited"
	// txPrefetch lets a worker hold messages that are not part of its transaction.
	txPrefetch = 3
)

// transactions returns a workload that moves each message from an input queue to two output queues. The three queues have different
// leaders. One output queue has a low length limit, so it rejects messages while its consumer pauses.
func (c *Clients) transactions() feature {
	outputs := []string{txOutput, txLimited}
	f := feature{queues: []queue{
		{name: txInput, home: 1, publisher: 2, period: slowPeriod, readers: on(history.Rules{}),
			customize: func(_ int, m *message) { m.destinations = append(m.destinations, outputs...) }},
		{name: txOutput, home: 2, args: amqp.Table{queueType: "quorum"}, readers: on(history.Rules{}, 3)},
		{name: txLimited, home: 3, args: amqp.Table{"x-max-length": 2, "x-overflow": "reject-publish"},
			readers: []reader{{nodes: []int{1}, breaks: 1500 * time.Millisecond}}},
	}}
	if c.Volume.Messages > 0 {
		f.queues[0].period, f.queues[0].backlog = 0, c.Volume.Messages
		for i, name := range outputs { // the outputs are consumed only after the last fault, so any repeated delivery is a violation
			f.queues[1+i] = queue{name: name, home: 2 + i, readers: on(history.Rules{Deferred: true, ExactlyOnce: true}, 1)}
		}
	}
	var attempts atomic.Int64
	for i := range cmp.Or(c.Volume.Clients, len(c.hosts)) {
		w := &txWorker{Clients: c, node: c.after(1, i), outputs: outputs, attempts: &attempts, rng: rand.New(rand.NewPCG(c.seed, uint64(1+i)))}
		f.clients = append(f.clients, w.run)
	}
	return f
}

type txWorker struct {
	*Clients
	node     int
	outputs  []string
	attempts *atomic.Int64 // shared by all workers
	rng      *rand.Rand
}

func (w *txWorker) run(ctx context.Context) {
	w.reconnecting(ctx, w.node, func(s *session) {
		if s.do((*amqp.Channel).Tx) != nil {
			return
		}
		sub, err := w.subscribe(s, w.node, txInput, txInput, txPrefetch, nil)
		if err != nil {
			return
		}
		inbox, drop := sub.recordOnArrival(s)
		defer drop()
		for d := range inbox {
			next := time.Now().Add(w.Volume.perMessage())
			if w.rng.IntN(5) == 0 {
				err = w.transact(s, d.Delivery, d.event, true)
			}
			if err == nil {
				err = w.transact(s, d.Delivery, d.event, false)
			}
			if err != nil {
				sleep(ctx, retryDelay)
				return
			}
			sleep(ctx, time.Until(next))
		}
	})
}

// transact runs one transaction. It acknowledges a delivery and republishes the message to the output queues.
func (w *txWorker) transact(s *session, d amqp.Delivery, input history.Event, rollBack bool) error {
	e := history.Event{Type: history.Commit, Client: input.Client, Seq: input.Seq, Node: w.node, Queues: w.outputs, Attempt: w.attempts.Add(1),
		Outcome: history.Refused, Detail: "rolled back"}
	err := s.do(func(ch *amqp.Channel) error {
		for _, q := range w.outputs {
			m := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: d.Body, Headers: w.withTrace(amqp.Table{attemptHeader: e.Attempt})}
			if err := ch.Publish("", q, false, false, m); err != nil {
				return err
			}
		}
		if err := d.Ack(false); err != nil {
			return err
		}
		if rollBack {
			return ch.TxRollback()
		}
		err := ch.TxCommit()
		e.Outcome, e.Detail = CommitOutcome(err), ""
		return err
	})
	if err != nil {
		e.Detail = err.Error()
	}
	w.rec.Record(e)
	return err
}

// CommitOutcome classifies the result of tx.commit. It checks the reply text, because all failures have reply code 406.
func CommitOutcome(err error) history.Outcome {
	switch reason := brokerError(err).Reason; {
	case err == nil, strings.Contains(reason, "transaction committed"):
		return history.OK
	case strings.Contains(reason, "nothing was committed"):
		return history.Refused
	}
	return history.Unknown
}
