package management

import (
	"context"
	"errors"
	"net/http"

	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/worker"
)

// supervisor returns nil until the node runs shovels and federation links.
func (s *Server) supervisor() *worker.Supervisor {
	if s.cfg.Workers == nil {
		return nil
	}
	return s.cfg.Workers()
}

// ownWorkers returns the state of the shovels and federation links on this node.
func (s *Server) ownWorkers() []worker.Report {
	if supervisor := s.supervisor(); supervisor != nil {
		return supervisor.Reports()
	}
	return nil
}

// workerStatuses returns the cluster's workers of one kind, or of all kinds if kind is "", in the given virtual hosts.
func (s *Server) workerStatuses(ctx context.Context, kind worker.Kind, vhosts []string) []worker.Status {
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
			return nodequery.Collect[worker.Report](ctx, s.nodeClient(), nodequery.Request{Kind: nodequery.Workers})
		})
}

// restartWorker restarts a worker on whichever node runs it, and responds to the request.
func (s *Server) restartWorker(w http.ResponseWriter, r *http.Request, key worker.Key) {
	supervisor := s.supervisor()
	if supervisor == nil {
		reply(w, http.StatusServiceUnavailable, problem{"service_unavailable", "this node is still starting"})
		return
	}
	switch err := supervisor.Restart(r.Context(), key); {
	case errors.Is(err, worker.ErrNotFound):
		missing(w)
	case errors.Is(err, worker.ErrNotRunnable):
		badRequest(w, err.Error())
	case err != nil:
		reply(w, http.StatusServiceUnavailable, problem{"service_unavailable", err.Error()})
	default:
		s.finish(w, r, nil, false, string(key.Kind)+".restarted", "vhost", key.VHost, "name", key.Name)
	}
}
