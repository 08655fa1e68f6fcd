package gate

import (
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// QueueAlarm returns the queues whose publishers max-lag blocks although the other queues are copied, each with the reason.
func (g *Gate) QueueAlarm() map[queue.ID]string {
	s, blocked := g.Store.Get(), make(map[queue.ID]string)
	if b := &s.Progress.Behind; standby.ExceedsMaxLag(s, g.Now()) {
		for _, id := range slices.Concat(b.Unavailable, b.Held) {
			blocked[queue.ID(id)] = standby.LagReason
		}
	}
	return blocked
}

// Behind names the queues that keep the recovery point from advancing, as far as this cluster has them.
func (g *Gate) Behind() (queues []standby.QueueBehind) {
	s, shift := g.Store.Get(), int64(0)
	if s.Role == pair.Standby {
		shift = s.Shift
	}
	add := func(cause string, ids []uint64) {
		for _, id := range ids {
			g.View(func(t *topology.Topology) {
				if q := t.QueueByID(queue.ID(int64(id) + shift)); q != nil {
					queues = append(queues, standby.QueueBehind{VHost: q.VHost, Name: q.Name, Cause: cause})
				}
			})
		}
	}
	if b := &s.Progress.Behind; !s.Diverged() {
		add("held", b.Held)
		add("unavailable", b.Unavailable)
		add("waiting", b.Waiting)
	}
	return queues
}
