package management

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/policy"
)

// Setting is one that this node was started with; of a secret the value is hidden.
type Setting struct{ Key, Value string }

// environment is /api/config/effective: what this node was started with, as RabbitMQ tells it: in
// Erlang's terms, as text.
func (s *nodeAPI) environment(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	pairs := make([]string, len(s.settings))
	for i, x := range s.settings {
		pairs[i] = "{" + policy.Atom(x.Key) + "," + policy.BinaryTerm(x.Value) + "}"
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprintf(w, "[{warren,[%s]}]\n", strings.Join(pairs, ",\n          "))
	return nil
}
