package leader

import (
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// writes finds how many messages the queues of each virtual host take under this leader. Only
// leaders count, so a message counts once for each of its queues, however many replicas have it.
type writes struct {
	counted map[queue.ID]uint64 // queue.Queue.Published when it was last recorded, if not 0
	fresh   map[string]uint64   // by virtual host; empty between calls of countWrites
}

// begin leaves what came before to earlier leaders.
func (w *writes) begin(s *queue.State) {
	w.counted, w.fresh = make(map[queue.ID]uint64), make(map[string]uint64)
	s.Each(func(sq *queue.Queue) {
		if n := sq.Published(); n > 0 {
			w.counted[sq.ID()] = n
		}
	})
}

// record counts the messages that a queue has received since the last call. They are not counted until the queue
// has its settings, which name its virtual host.
func (w *writes) record(id queue.ID, sq *queue.Queue) {
	if sq == nil {
		delete(w.counted, id)
		return
	}
	if n, vhost := less(sq.Published(), w.counted[id]), sq.Settings().VHost; n > 0 && vhost != "" {
		w.counted[id] = sq.Published()
		w.fresh[vhost] += n
	}
}

// countWrites counts what applied entries have brought.
func (e *Engine) countWrites(touched []queue.ID) {
	if e.cfg.VHosts == nil || len(touched) == 0 {
		return
	}
	e.cfg.Log.Locked(func(s *queue.State) {
		for _, id := range touched {
			e.writes.record(id, s.Queue(id))
		}
	})
	for vhost, n := range e.writes.fresh {
		e.cfg.VHosts.Of(vhost).Disk.Writes.Add(n)
	}
	clear(e.writes.fresh)
}

// countRead counts a message that was in memory no more.
func (e *Engine) countRead(q *queueRuntime) {
	e.countEvent(q, stats.DiskRead, 1)
	if e.cfg.VHosts != nil && q.settings.VHost != "" {
		e.cfg.VHosts.Of(q.settings.VHost).Disk.Reads.Add(1)
	}
}
