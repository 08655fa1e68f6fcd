package management

import (
	"context"
	"net/http"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/topology"
)

// pauseQueue pauses or resumes a queue. Like deleting the queue, that affects all its consumers, so it needs the
// configure permission. Only an administrator can pause another connection's exclusive queue.
func (s *queueAPI) pauseQueue(paused bool) api.Handler {
	event := "queue.resumed"
	if paused {
		event = "queue.paused"
	}
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		q, err := s.defs.FindQueue(p)
		if err != nil {
			return err
		}
		if err := api.CheckAccess(r, auth.Configure, auth.Resource{VHost: q.VHost, Name: q.Name}); err != nil {
			return err
		}
		if err := topology.CheckExclusive(&q, ""); err != nil && !api.CallerOf(r.Context()).IsAdministrator() {
			return err
		}
		ctx, cancel := context.WithTimeout(r.Context(), s.timeout)
		defer cancel()
		result, err := s.defs.Apply(ctx, topology.PauseQueue{VHost: q.VHost, Name: q.Name, Paused: paused})
		if len(result.Changes) > 0 { // the change is stored even if the queue's leader has not responded
			s.audit.Record(r, event, "vhost", q.VHost, "queue", q.Name)
		}
		if err != nil {
			return err
		}
		return api.Done(w, false)
	}
}
