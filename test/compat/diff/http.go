package diff

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/warrenmq/warren/test/internal/httpcall"
)

// Reply is a management API response.
type Reply struct {
	Status int
	JSON   any // objects as map[string]any, numbers as float64
}

// Field returns a field of the response, or nil if it is absent.
func (r Reply) Field(name string) any {
	m, _ := r.JSON.(map[string]any)
	return m[name]
}

// HTTP sends a management API request to a path such as "/api/policies/%2F/p". A non-nil body is sent as JSON. Only the status and any
// error message go into the transcript. The scenario must record other parts of the response explicitly.
func (s *S) HTTP(method, path string, body any) Reply {
	status, answer := s.request(method, path, body)
	r := Reply{Status: status}
	json.Unmarshal(answer, &r.JSON) // the body may be empty
	line := fmt.Sprintf("%s %s -> %d", method, path, status)
	if status >= 400 {
		line += fmt.Sprintf(" %v: %v", r.Field("error"), r.Field("reason"))
	}
	s.Record("%s", line)
	return r
}

// Agreed polls an HTTP API path until every node's response satisfies the predicate so.
func (s *S) Agreed(path, what string, so func(Reply) bool) {
	s.Eventually(what, func() bool {
		for node := range s.broker.clients {
			var r Reply
			status, answer := s.requestOf(node, http.MethodGet, path, nil)
			r.Status = status
			json.Unmarshal(answer, &r.JSON) // the body may be empty
			if !so(r) {
				return false
			}
		}
		return true
	})
}

// request sends a request to the first node. Any node would give the same response.
func (s *S) request(method, path string, body any) (int, []byte) {
	return s.requestOf(0, method, path, body)
}

// requestOf sends a request to the given node.
func (s *S) requestOf(node int, method, path string, body any) (int, []byte) {
	var in string
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			panic(fmt.Sprintf("%s %s: %v", method, path, err))
		}
		in = string(b)
	}
	status, answer, err := httpcall.Do(s.ctx, s.broker.clients[node], method, "http://guest:guest@"+cmp.Or(s.broker.HTTP, "warren")+path, in)
	if err != nil {
		s.stop("%s %s: %v", method, path, err)
	}
	return status, answer
}

// prepare creates an object through the HTTP API. The request must succeed. The object is deleted after the scenario.
func (s *S) prepare(path string, body any) {
	status, answer := s.request(http.MethodPut, path, body)
	if status >= 300 {
		s.stop("PUT %s: %d %s", path, status, answer)
	}
	s.Cleanup(func() { s.request(http.MethodDelete, path, nil) })
}

// User creates a user with the given tags and the password "secret". The permissions apply to virtual host "/". The user is deleted after
// the scenario.
func (s *S) User(what, tags, configure, write, read string) string {
	name := what + s.suffix
	s.prepare("/api/users/"+name, T{"password": "secret", "tags": tags})
	s.Permit(name, "/", configure, write, read)
	s.Record("user %s with %s %s %s", name, text(configure), text(write), text(read))
	return name
}

// Permit sets a user's permissions in a virtual host.
func (s *S) Permit(user, vhost, configure, write, read string) {
	path := "/api/permissions/" + url.PathEscape(vhost) + "/" + user
	if status, answer := s.request(http.MethodPut, path, T{"configure": configure, "write": write, "read": read}); status >= 300 {
		s.stop("PUT %s: %d %s", path, status, answer)
	}
}

// VHost creates a virtual host and grants guest full permissions on it. The virtual host is deleted after the scenario.
func (s *S) VHost(what string) string {
	name := what + s.suffix
	s.prepare("/api/vhosts/"+name, nil)
	s.Permit("guest", name, ".*", ".*", ".*")
	s.Record("virtual host %s", name)
	return name
}

// Policy sets a policy that matches only the queue or exchange with the given name. The policy is removed after the scenario. applyTo is
// "queues", "exchanges" or "all".
func (s *S) Policy(name, applyTo string, priority int, definition T) {
	s.policy("policies", name, applyTo, priority, definition)
}

// OperatorPolicy is like Policy but sets an operator policy.
func (s *S) OperatorPolicy(name, applyTo string, priority int, definition T) {
	s.policy("operator-policies", name, applyTo, priority, definition)
}

func (s *S) policy(kind, name, applyTo string, priority int, definition T) {
	path := fmt.Sprintf("/api/%s/%%2F/%s-%d", kind, name, priority)
	s.prepare(path, T{"pattern": "^" + name + "$", "apply-to": applyTo, "priority": priority, "definition": definition})
	b, err := json.Marshal(definition)
	if err != nil {
		panic(err)
	}
	s.Record("%s for %s %s: %s", kind, applyTo, name, b)
}
