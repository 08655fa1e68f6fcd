package management

import (
	"io"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/policy"
)

// maxBodyBytes is RabbitMQ's usual bound of a request's body.
const maxBodyBytes = 20_000_000

// body reads the JSON object of a request, which must have the keys. Where it
// cannot, it answers the request and ok is false.
func body(w http.ResponseWriter, r *http.Request, keys ...string) (f spec.Object, ok bool) {
	raw, err := io.ReadAll(r.Body) // which has its bound
	if err != nil {
		badRequest(w, "Exceeded HTTP request body size limit")
		return nil, false
	}
	if err := spec.CheckUnicode(raw); err != nil {
		reply(w, http.StatusBadRequest, detailedProblem{problem{"bad_request", "not_json"}, err.Error()})
		return nil, false
	}
	f, reason := spec.ParseObject(raw)
	if reason != "" {
		badRequest(w, reason)
		return nil, false
	}
	var lacking []string
	for _, key := range keys {
		if _, there := f[key]; !there {
			lacking = append(lacking, "{key_missing,"+policy.Atom(key)+"}")
		}
	}
	if len(lacking) > 0 {
		badRequest(w, "["+strings.Join(lacking, ",")+"]")
		return nil, false
	}
	return f, true
}
