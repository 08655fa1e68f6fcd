package api

import (
	"io"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/policy"
)

// DefaultMaxBodyBytes is RabbitMQ's usual bound of a request's body.
const DefaultMaxBodyBytes = 20_000_000

// Body reads the JSON object of a request, which must have the keys. Where it
// cannot, it answers the request and ok is false.
func Body(r *http.Request, keys ...string) (f spec.Object, err error) {
	raw, err := io.ReadAll(r.Body) // which has its bound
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
	var lacking []string
	for _, key := range keys {
		if _, there := f[key]; !there {
			lacking = append(lacking, "{key_missing,"+policy.Atom(key)+"}")
		}
	}
	if len(lacking) > 0 {
		return nil, BadRequest("[" + strings.Join(lacking, ",") + "]")
	}
	return f, nil
}
