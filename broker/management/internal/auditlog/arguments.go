package auditlog

import (
	"fmt"
	"net/http"

	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/topology"
)

// WarnOfArguments reports the probable mistakes in the arguments of a declaration. The name of a binding is that of its destination.
func (s *Operations) WarnOfArguments(w http.ResponseWriter, kind arguments.Kind, vhost, name string, declared map[string]any) {
	noun := string(kind)
	if kind == arguments.Binding {
		noun = "binding to"
	}
	s.Audit.WarnCaller(w, fmt.Sprintf("%s %q in vhost %q", noun, name, vhost), kind.Warnings(declared))
}

// WarnOfRetries reports that the delayed retries of a declared queue do not work. q is nil for the pseudo-queue of direct replies.
func (s *Operations) WarnOfRetries(w http.ResponseWriter, q *topology.Queue) {
	if q == nil {
		return
	}
	var warnings []string
	s.Defs.View(func(t *topology.Topology) { warnings = arguments.RetryWarnings(t, q) })
	s.Audit.WarnCaller(w, fmt.Sprintf("queue %q in vhost %q", q.Name, q.VHost), warnings)
}
