package management

import (
	"errors"
	"net/http"

	"github.com/warrenmq/warren/broker/management/internal/api"
)

// maintainNode drains or revives the node in the path, whichever node received the request.
func (s *nodeAPI) maintainNode(drained bool) api.Handler {
	what := "node.revive"
	if drained {
		what = "node.drain"
	}
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		if err := s.checkNode(p); err != nil {
			return err
		}
		s.audit.Record(r, what, "node", p["node"]) // first, because the operation is slow and may take effect despite an error
		if err := s.nodes.Maintain(r.Context(), p["node"], drained); err != nil {
			return api.Unavailable(err)
		}
		return api.Done(w, false)
	}
}

// Errors of Nodes.ForgetNode. Each text states the remedy.
var (
	ErrRuns   = errors.New("stop it first")
	ErrNeeded = errors.New("restart it, or force the removal and lose the data that only this node has")
)

// forgetNode removes a stopped node from the cluster. Its replicas are re-created on other nodes.
func (s *nodeAPI) forgetNode(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if err := s.checkNode(p); err != nil {
		return err
	}
	force := r.URL.Query().Get("force") == "true"
	s.audit.Record(r, "node.forget", "node", p["node"], "force", force)
	err := s.nodes.ForgetNode(r.Context(), p["node"], force)
	switch {
	case err == nil:
		return api.Done(w, false)
	case errors.Is(err, ErrRuns):
		return api.NewError(http.StatusConflict, "conflict", err.Error())
	case errors.Is(err, ErrNeeded):
		return api.NewError(http.StatusPreconditionFailed, "precondition_failed", err.Error())
	default:
		return api.Unavailable(err)
	}
}
