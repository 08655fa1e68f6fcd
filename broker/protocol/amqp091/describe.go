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

// describe completes the channel's entry in a listing.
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
