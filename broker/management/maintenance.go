package management

import (
	"errors"
	"net/http"
)

// maintainNode puts the node that the path names into maintenance, or takes it out: it does so
// itself, whichever node was asked.
func (s *Server) maintainNode(drained bool) handler {
	what := "node.revive"
	if drained {
		what = "node.drain"
	}
	return func(w http.ResponseWriter, r *http.Request, p params) {
		if !s.hasNode(w, p) {
			return
		}
		s.audit(r, what, "node", p["node"]) // first: it may take a while, and be done although it fails here
		if err := s.cfg.Nodes.Maintain(r.Context(), p["node"], drained); err != nil {
			unavailable(w, err)
			return
		}
		done(w, false)
	}
}

// Why a node is not forgotten, and what can be done about it.
var (
	ErrRuns   = errors.New("stop it first")
	ErrNeeded = errors.New("restart it, or force the removal and lose the data that only this node has")
)

// forgetNode removes a node that is down from the cluster; its replicas are made elsewhere.
func (s *Server) forgetNode(w http.ResponseWriter, r *http.Request, p params) {
	if !s.hasNode(w, p) {
		return
	}
	force := r.URL.Query().Get("force") == "true"
	s.audit(r, "node.forget", "node", p["node"], "force", force)
	err := s.cfg.Nodes.ForgetNode(r.Context(), p["node"], force)
	switch {
	case err == nil:
		done(w, false)
	case errors.Is(err, ErrRuns):
		reply(w, http.StatusConflict, problem{"conflict", err.Error()})
	case errors.Is(err, ErrNeeded):
		reply(w, http.StatusPreconditionFailed, problem{"precondition_failed", err.Error()})
	default:
		unavailable(w, err)
	}
}
