package management

import (
	"context"
	"net/http"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// pauseQueue pauses or resumes a queue. Like deleting the queue, that affects all its consumers, so it needs the
// configure permission. Only an administrator can pause another connection's exclusive queue.
func (s *Server) pauseQueue(paused bool) handler {
	event := "queue.resumed"
	if paused {
		event = "queue.paused"
	}
	return func(w http.ResponseWriter, r *http.Request, p params) {
		q, _, ok := s.findQueue(w, p)
		if !ok || !s.permits(w, r, auth.Configure, auth.Resource{VHost: q.VHost, Name: q.Name}) {
			return
		}
		if err := topology.CheckExclusive(&q, ""); err != nil && !callerOf(r.Context()).administers() {
			failed(w, err)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), s.cfg.Timeout)
		defer cancel()
		result, err := s.cfg.Definitions.Apply(ctx, topology.PauseQueue{VHost: q.VHost, Name: q.Name, Paused: paused})
		if len(result.Changes) > 0 { // the change is stored even if the queue's leader has not responded
			s.audit(r, event, "vhost", q.VHost, "queue", q.Name)
		}
		if err != nil {
			failed(w, err)
			return
		}
		done(w, false)
	}
}

func (s *Server) pausedQueues() map[queue.ID]bool {
	paused := make(map[queue.ID]bool)
	s.cfg.Definitions.View(func(t *topology.Topology) {
		for _, q := range t.PausedQueues() {
			paused[q.ID] = true
		}
	})
	return paused
}
