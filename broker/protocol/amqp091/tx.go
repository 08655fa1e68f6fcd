package amqp091

import (
	"cmp"
	"context"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/wire"
)

// transaction gathers a channel's publishes and settlements until tx.commit.
type transaction struct {
	messages    *core.Transaction
	settlements []txSettlement // limited by the number of deliveries
}

type txSettlement struct {
	delivery delivery
	outcome  leader.Outcome
}

func (ch *channel) txMethod(ctx context.Context, m wire.Method) error {
	if _, ok := m.(*wire.TxSelect); ok {
		if ch.mode.confirms {
			return protocolError(wire.PreconditionFailed, "cannot switch from confirm to tx mode")
		}
		if ch.tx == nil {
			ch.tx = &transaction{messages: ch.session.Begin()}
			ch.setMode(func(m *mode) { m.transactional = true })
		}
		return ch.respond(nil, false, &wire.TxSelectOk{})
	}
	if ch.tx == nil {
		return protocolError(wire.PreconditionFailed, "channel is not transactional")
	}
	settlements := ch.tx.settlements
	ch.tx.settlements = nil
	ch.setMode(func(m *mode) { m.txPublishes, m.txAcks = 0, 0 })
	if _, ok := m.(*wire.TxRollback); ok {
		ch.tx.messages.Rollback()
		ch.restore(settlements)
		return ch.respond(nil, false, &wire.TxRollbackOk{})
	}
	return ch.respond(ch.commit(ctx, settlements), false, &wire.TxCommitOk{})
}

// restore makes deliveries unacknowledged again.
func (ch *channel) restore(settlements []txSettlement) {
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	deliveries, now := make([]delivery, len(settlements)), ch.c.clock()
	for i, s := range settlements {
		d := s.delivery
		deliveries[i] = d
		if d.Owner.timeout > 0 {
			ch.c.setAckTimer(now, deadline(&d))
		}
	}
	ch.unacked.Restore(deliveries)
}

// commit commits the transaction. On failure, the deliveries settled in the transaction become unacknowledged again.
func (ch *channel) commit(ctx context.Context, settlements []txSettlement) error {
	for _, s := range settlements {
		ch.tx.messages.Settle(s.delivery.Owner.sub, s.delivery.Seq, s.outcome)
	}
	var premature error
	err := ch.tx.messages.Commit(ctx, core.CommitHooks{
		Return:  ch.sendReturn,
		Waiting: func() { premature = ch.prematureMethod() },
		Settle: func() {
			ch.out.mu.Lock()
			defer ch.out.mu.Unlock()
			for _, s := range settlements {
				ch.gather(s.delivery, s.outcome)
			}
			settlements = nil
		},
	})
	if err != nil {
		ch.blameless = true
		ch.restore(settlements)
	}
	return cmp.Or(premature, err)
}

// prematureMethod returns an error if the client uses the channel before it receives tx.commit-ok. It blocks until the commit finishes or
// the next frame arrives. As in RabbitMQ, the error closes the connection, but only after the commit.
func (ch *channel) prematureMethod() error {
	channel, method, err := ch.c.frames.Peek()
	if err != nil || channel != ch.id || method == 0 || method == wire.KeyChannelClose || method == wire.KeyChannelOpen {
		return nil // if Peek failed, the next read reports the same error
	}
	class, id := method.IDs()
	return &wire.Error{Code: wire.ChannelError, Text: "unexpected command while processing 'tx.commit'", ClassID: class, MethodID: id}
}
