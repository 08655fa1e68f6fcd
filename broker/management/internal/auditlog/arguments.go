package auditlog

import (
	"fmt"
	"net/http"

	"github.com/warrenmq/warren/broker/internal/arguments"
)

// WarnOfArguments reports the probable mistakes in the arguments of a declaration. The name of a binding is that of its destination.
func (s *Operations) WarnOfArguments(w http.ResponseWriter, kind arguments.Kind, vhost, name string, declared map[string]any) {
	noun := string(kind)
	if kind == arguments.Binding {
		noun = "binding to"
	}
	s.Audit.WarnCaller(w, fmt.Sprintf("%s %q in vhost %q", noun, name, vhost), kind.Warnings(declared))
}
