package api

import (
	"io"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/policy"
)

// DefaultMaxBodyBytes is RabbitMQ's default size limit of a request body.
const DefaultMaxBodyBytes = 20_000_000

// Body parses a request body as a JSON object that must have the given keys.
func Body(r *http.Request, keys ...string) (f spec.Object, err error) {
	raw, err := io.ReadAll(r.Body) // the server limits its size
	if err != nil {
		return nil, BadRequest("Exceeded HTTP request body size limit")
	}
	if err := spec.CheckUnicode(raw); err != nil {
		return nil, &Error{Status: http.StatusBadRequest, Body: DetailedProblem{Problem{"bad_request", "not_json"}, err.Error()}}
	}
	f, reason := spec.ParseObject(raw)
	if reason != "" {
		return nil, BadRequest(reason)
	}
	var missing []string
	for _, key := range keys {
		if _, there := f[key]; !there {
			missing = append(missing, "{key_missing,"+policy.Atom(key)+"}")
		}
	}
	if len(missing) > 0 {
		return nil, BadRequest("[" + strings.Join(missing, ",") + "]")
	}
	return f, nil
}
