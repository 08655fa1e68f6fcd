package auditlog

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/errcode"
)

// Operations performs and audits declare, bind, purge and delete operations. It calls package core with the API caller's permissions.
type Operations struct {
	Defs       api.Catalog
	Audit      *Log
	QueueAdmin core.QueueAdmin
	Core       core.Config
}

// Perform runs a core operation with the API caller's permissions, and responds with the outcome.
func (s *Operations) Perform(w http.ResponseWriter, r *http.Request, vhost string, operation func(*core.Session) (created bool, err error)) error {
	c := api.CallerOf(r.Context())
	request := core.Request{
		Identity: c.Identity, VHost: vhost, Administrator: c.IsAdministrator(), Queues: s.QueueAdmin,
		Changed: func(change topology.Change) { s.Audit.recordChange(r, change) },
	}
	if c.Operator {
		request.Identity = auth.Trusted(c.User(), s.Defs.HasVHost)
	}
	created, rules := false, s.Core
	rules.ReviseQueues = rules.ReviseQueues && !api.CreatesOnly(r)
	session, err := request.Session(rules)
	if err == nil {
		created, err = operation(session)
	}
	if _, denied := errors.AsType[*auth.Error](err); denied {
		return api.AccessRefused(c, err)
	}
	switch refusal, _ := errors.AsType[*core.Error](err); {
	case err == nil:
		return api.Done(w, created)
	case refusal != nil && refusal.Kind == core.AccessRefused:
		return api.NotAuthorized(errcode.AccessRefused, "Access refused.")
	case refusal != nil && refusal.Kind == core.NotImplemented:
		return api.BadRequest("NOT_IMPLEMENTED - " + refusal.Text).WithCode(errcode.NotImplemented)
	default:
		return core.WithoutResource(err)
	}
}

// WarnOfArguments reports the probable mistakes in the arguments of a declaration. The name of a binding is that of its destination.
func (s *Operations) WarnOfArguments(w http.ResponseWriter, kind arguments.Kind, vhost, name string, declared map[string]any) {
	noun := string(kind)
	if kind == arguments.Binding {
		noun = "binding to"
	}
	s.Audit.WarnCaller(w, fmt.Sprintf("%s %q in vhost %q", noun, name, vhost), kind.Warnings(declared))
}

// WarnOfSettings reports the settings of a declared queue that have no effect. q is nil for the pseudo-queue of direct replies.
func (s *Operations) WarnOfSettings(w http.ResponseWriter, q *topology.Queue) {
	if q == nil {
		return
	}
	var warnings []string
	s.Defs.View(func(t *topology.Topology) { warnings = arguments.QueueWarnings(t, q) })
	s.Audit.WarnCaller(w, fmt.Sprintf("queue %q in vhost %q", q.Name, q.VHost), warnings)
}
