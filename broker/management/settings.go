package management

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/policy"
)

// Setting is a setting that this node was started with. Secret values are redacted.
type Setting struct{ Key, Value string }

// environment serves this node's settings as Erlang terms, as RabbitMQ does.
func (s *nodeAPI) environment(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	pairs := make([]string, len(s.settings))
	for i, x := range s.settings {
		pairs[i] = "{" + policy.Atom(x.Key) + "," + policy.BinaryTerm(x.Value) + "}"
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprintf(w, "[{warren,[%s]}]\n", strings.Join(pairs, ",\n          "))
	return nil
}
