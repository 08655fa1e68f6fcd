package management

import (
	"errors"
	"net/http"

	"github.com/warrenmq/warren/broker/management/internal/api"
)

// maintainNode puts the node that the path names into maintenance, or takes it out: it does so
// itself, whichever node was asked.
func (s *nodeAPI) maintainNode(drained bool) api.Handler {
	what := "node.revive"
	if drained {
		what = "node.drain"
	}
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		if err := s.checkNode(p); err != nil {
			return err
		}
		s.audit.Record(r, what, "node", p["node"]) // first: it may take a while, and be done although it fails here
		if err := s.nodes.Maintain(r.Context(), p["node"], drained); err != nil {
			return api.Unavailable(err)
		}
		return api.Done(w, false)
	}
}

// Why a node is not forgotten, and what can be done about it.
var (
	ErrRuns   = errors.New("stop it first")
	ErrNeeded = errors.New("restart it, or force the removal and lose the data that only this node has")
)

// forgetNode removes a node that is down from the cluster; its replicas are made elsewhere.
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
