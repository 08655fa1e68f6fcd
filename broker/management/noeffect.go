package management

import (
	"net/http"
	"strconv"

	"github.com/warrenmq/warren/broker/management/spec"
)

// warnCaller logs warnings about an object and adds them to the response.
func (s *Server) warnCaller(w http.ResponseWriter, object string, warnings []string) {
	object = spec.Truncate(object)
	for _, reason := range warnings {
		s.logger.Warn("setting accepted with a warning", "object", object, "reason", reason)
		addWarning(w, object+": "+reason)
	}
}

// addWarning adds a Warning header in the form that Kubernetes uses (RFC 7234, code 299).
// The status and the body stay those of RabbitMQ, which clients depend on.
func addWarning(w http.ResponseWriter, text string) {
	w.Header().Add("Warning", "299 - "+strconv.QuoteToASCII(text))
}
