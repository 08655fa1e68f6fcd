package links

import (
	"context"
	"errors"
	"net/http"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/worker"
)

// supervisor returns nil until the node runs shovels and federation links.
func (s *API) supervisor() *worker.Supervisor {
	if s.Workers == nil {
		return nil
	}
	return s.Workers()
}

// LocalReports returns the state of the shovels and federation links on this node.
func (s *API) LocalReports() []worker.Report {
	if supervisor := s.supervisor(); supervisor != nil {
		return supervisor.Reports()
	}
	return nil
}

// workerStatuses returns the cluster's workers of one kind, or of all kinds if kind is "", in the given virtual hosts.
func (s *API) workerStatuses(ctx context.Context, kind worker.Kind, vhosts []string) []worker.Status {
	supervisor := s.supervisor()
	if supervisor == nil {
		return nil
	}
	visible := make(map[string]bool, len(vhosts))
	for _, name := range vhosts {
		visible[name] = true
	}
	return supervisor.Statuses(
		func(key worker.Key) bool { return visible[key.VHost] && (kind == "" || key.Kind == kind) },
		func() []worker.Report {
			return nodequery.Collect[worker.Report](ctx, s.Peers, nodequery.Request{Kind: nodequery.Workers})
		})
}

// restartWorker restarts a worker on whichever node runs it, and responds to the request.
func (s *API) restartWorker(w http.ResponseWriter, r *http.Request, key worker.Key) error {
	supervisor := s.supervisor()
	if supervisor == nil {
		return api.Unavailable(errors.New("this node is still starting"))
	}
	switch err := supervisor.Restart(r.Context(), key); {
	case errors.Is(err, worker.ErrNotFound):
		return api.ErrMissing
	case errors.Is(err, worker.ErrNotRunnable):
		return api.BadRequest(err.Error())
	case err != nil:
		return api.Unavailable(err)
	default:
		return s.Audit.Finish(w, r, nil, false, string(key.Kind)+".restarted", "vhost", key.VHost, "name", key.Name)
	}
}
