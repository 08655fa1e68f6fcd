package streams

import (
	"context"
	"errors"
	"net/http"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/internal/dryrun"
)

// Claim lets an operator end the doubt about who owns the objects of tiered streams.
type Claim struct {
	Audit *auditlog.Log
	Take  func(context.Context) error // nil if the node has no object store
}

// Routes returns the route table.
func (s *Claim) Routes() []api.Route {
	return []api.Route{{Match: "POST /api/warren/object-store/claim", Tag: api.Administrator, Cost: api.Constant, DryRun: api.Sandboxed, Handler: s.take}}
}

func (s *Claim) take(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	if s.Take == nil {
		return api.Unavailable(errors.New("this node has no object store; set object_store on every node"))
	}
	if dryrun.Active(r.Context()) {
		return api.EndDryRun(w, r, "whether all nodes can write their claims to the object store")
	}
	if err := s.Take(r.Context()); err != nil { // some nodes may have written their claims
		s.Audit.Record(r, "object_store.claim", "outcome", "unknown", "error", err.Error())
		return api.Unavailable(err)
	}
	s.Audit.Record(r, "object_store.claim")
	w.WriteHeader(http.StatusNoContent)
	return nil
}
