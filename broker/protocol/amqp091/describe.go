package amqp091

import "github.com/warrenmq/warren/broker/core"

// mode holds the channel settings chosen by the client.
type mode struct {
	confirms, transactional bool
	prefetch                int // applies to new consumers; 0: no limit
	txPublishes, txAcks     int // in the open transaction
}

func (ch *channel) setMode(change func(*mode)) {
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	change(&ch.mode)
}

// describe fills in the channel's AMQP 0-9-1 state, such as its prefetch limits and confirm mode, for a channel listing.
func (ch *channel) describe(i *core.ChannelInfo) {
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	m := &ch.mode
	i.Confirms, i.Transactional, i.Prefetch, i.SharedLimit = m.confirms, m.transactional, m.prefetch, ch.shared.limit
	i.Consumers, i.Unacked = len(ch.consumers), ch.unacked.Len()
	i.Uncommitted, i.UncommittedAcks = int64(m.txPublishes), int64(m.txAcks)
	if ch.paused {
		i.State = "flow"
	}
}
