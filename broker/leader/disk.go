package leader

import (
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// writes counts the messages stored in this term, by virtual host. Only the leader keeps these counts, so each message is counted once per
// queue and not once per replica.
type writes struct {
	counted map[queue.ID]uint64 // last recorded value of queue.Queue.Published, if nonzero
	fresh   map[string]uint64   // new messages by virtual host; empty between calls to w.count
}

// begin records each queue's publish count at the start of the term. Earlier leaders counted those messages, so this one skips them.
func (w *writes) begin(s *queue.State) {
	w.counted, w.fresh = make(map[queue.ID]uint64), make(map[string]uint64)
	s.Each(func(sq *queue.Queue) {
		if n := sq.Published(); n > 0 {
			w.counted[sq.ID()] = n
		}
	})
}

// record counts a queue's new messages since the last call. The virtual host comes from the queue's settings, so counting is deferred until
// the queue is configured.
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
			sq := s.Queue(id)
			if _, known := w.counted[id]; !known && sq != nil && arrives(s, id) { // another group has counted these messages
				w.counted[id] = sq.Published()
			}
			w.record(id, sq)
		}
	})
	for vhost, n := range w.fresh {
		vhosts.Of(vhost).Disk.Writes.Add(n)
	}
	clear(w.fresh)
}
