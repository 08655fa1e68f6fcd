package node

import (
	"context"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// forgetCounters drops what was counted at exchanges and vhosts that are gone.
func (n *Node) forgetCounters(changes []topology.Change) {
	for _, c := range changes {
		switch c.Kind {
		case topology.VHostRemoved:
			n.stats.VHosts.Forget(c.VHost)
		case topology.ExchangeRemoved:
			n.stats.Exchanges.Forget(stats.ExchangeName{VHost: c.Exchange.VHost, Name: c.Exchange.Name})
		}
	}
}

// deadLetterHandler is leader.Config.DeadLetter.
type deadLetterHandler = func(ctx context.Context, s queue.Settings, d leader.Dead, done func(error))

// countDeadLetters wraps next to count dead-lettered messages and their arrivals. Delayed messages that are forwarded, and
// messages that an operator moves, are not counted.
func (n *Node) countDeadLetters(next deadLetterHandler) deadLetterHandler {
	return func(ctx context.Context, s queue.Settings, d leader.Dead, done func(error)) {
		if s.Delays != "" || d.To != nil {
			next(ctx, s, d, done)
			return
		}
		from := stats.Classic
		if s.Quorum {
			from = stats.Quorum
		}
		next(ctx, s, d, func(err error) {
			if err == nil {
				n.stats.AddDeadLetters(from, stats.AtLeastOnce, deathOf(d.Reason), 1)
				n.stats.AddDeadLetters(from, stats.AtLeastOnce, stats.Arrived, 1)
			}
			done(err)
		})
	}
}

func deathOf(r queue.Reason) stats.Death {
	switch r {
	case queue.Expired:
		return stats.Expired
	case queue.Rejected:
		return stats.Rejected
	case queue.DeliveryLimited:
		return stats.DeliveryLimit
	}
	return stats.MaxLen
}
