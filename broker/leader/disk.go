package leader

import (
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// writes counts the messages that each virtual host stores under this leader. Followers do not count, so a message
// counts once per queue, regardless of the number of replicas.
type writes struct {
	counted map[queue.ID]uint64 // last recorded value of queue.Queue.Published, if nonzero
	fresh   map[string]uint64   // by virtual host; empty between calls of count
}

// begin records each queue's current publish count as a baseline, because earlier leaders have counted those messages.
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
	if n, vhost := seqs.Minus(sq.Published(), w.counted[id]), sq.Settings().VHost; n > 0 && vhost != "" {
		w.counted[id] = sq.Published()
		w.fresh[vhost] += n
	}
}

// count adds the new messages of the touched queues to their virtual hosts.
func (w *writes) count(log Log, vhosts *stats.VHosts, touched []queue.ID) {
	if vhosts == nil || len(touched) == 0 {
		return
	}
	log.Locked(func(s *queue.State) {
		for _, id := range touched {
			w.record(id, s.Queue(id))
		}
	})
	for vhost, n := range w.fresh {
		vhosts.Of(vhost).Disk.Writes.Add(n)
	}
	clear(w.fresh)
}
