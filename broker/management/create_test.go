package management

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
)

// create sends a PUT request that must not replace an object.
func (w *world) create(path, body string) int {
	r, response := httptest.NewRequest(http.MethodPut, "/api/"+path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("If-None-Match", "*")
	w.server.Operator().ServeHTTP(response, r)
	return response.Code
}

func TestCreateOnlyRequestsReplaceNothing(t *testing.T) {
	const policy = `{"pattern":"a","apply-to":"queues","definition":{"max-length":1}}`
	for path, body := range map[string]string{
		"users/new":                              `{"password":"1","tags":""}`,
		"vhosts/new":                             `{"description":"1"}`,
		"permissions/%2F/v":                      `{"configure":"1","write":"","read":""}`,
		"topic-permissions/%2F/u":                `{"exchange":"other","write":"1","read":""}`,
		"policies/%2F/new":                       policy,
		"operator-policies/%2F/new":              policy,
		"parameters/operator_policy/%2F/new":     `{"value":` + policy + `}`,
		"parameters/federation-upstream/%2F/new": `{"value":{"uri":"amqp:///1"}}`,
		"global-parameters/new":                  `{"value":1}`,
		"vhost-limits/%2F/max-publish-rate":      `{"value":1}`,
		"user-limits/v/max-channels":             `{"value":1}`,
		"queues/%2F/new":                         `{"durable":true}`,
		"exchanges/%2F/new":                      `{"type":"topic"}`,
	} {
		w := populatedWorld(t)
		if code := w.create(path, body); code >= 300 {
			t.Errorf("%s: status %d for a new object", path, code)
		}
		_, before := w.do("GET /api/definitions")
		changed := strings.ReplaceAll(body, "1", "2")
		if code := w.create(path, changed); code != http.StatusPreconditionFailed {
			t.Errorf("%s: status %d for an existing object, want 412", path, code)
		}
		if _, after := w.do("GET /api/definitions"); after != before {
			t.Errorf("%s: the definitions changed from %s to %s", path, before, after)
		}
		w.steps([]step{{"PUT /api/" + path + " " + changed, 204, ""}})
	}
}

func TestCreateOnlyRequestWithOtherArgumentsChangesNothing(t *testing.T) {
	const limited = `{"durable":true,"arguments":{"x-max-length":1}}`
	for _, revise := range []bool{false, true} {
		w := newWorld(t)
		w.server.cfg.ReviseQueues = revise
		w.rewire()
		w.steps([]step{{`PUT /api/queues/%2F/q {"durable":true}`, 201, ""}, {`PUT /api/exchanges/%2F/x {"type":"topic"}`, 201, ""}})
		_, before := w.do("GET /api/definitions")
		for _, c := range []struct {
			path, body string
			want       int
		}{
			{"queues/%2F/q", limited, 412},
			{"queues/%2F/q%0A", limited, 412}, // a declaration drops the line break
			{"exchanges/%2F/x", `{"type":"direct"}`, 412},
			{"queues/%2F/new", `{"durable":true,"arguments":{"x-max-length":-1}}`, 400},
		} {
			if code := w.create(c.path, c.body); code != c.want {
				t.Errorf("ReviseQueues %t, %s: status %d, want %d", revise, c.path, code, c.want)
			}
		}
		if _, after := w.do("GET /api/definitions"); after != before {
			t.Errorf("ReviseQueues %t: the definitions changed from %s to %s", revise, before, after)
		}
	}
}

func TestUnsupportedPreconditionIsRefused(t *testing.T) {
	if code := newWorld(t).create("cluster-name", `{"name":"new"}`); code != http.StatusBadRequest {
		t.Errorf("status %d, want 400", code)
	}
}

// slowUsers takes time to store a user, as a cluster does.
type slowUsers struct{ *world }

func (s slowUsers) PutUser(ctx context.Context, u auth.User) error {
	time.Sleep(time.Millisecond)
	return s.world.PutUser(ctx, u)
}

func TestOneOfSimultaneousCreationsSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.server.cfg.Access = slowUsers{w}
		w.rewire()
		codes := make([]int, 3)
		var requests sync.WaitGroup
		for i := range codes {
			requests.Go(func() { codes[i] = w.create("users/new", `{"password":"p","tags":""}`) })
		}
		requests.Wait()
		if slices.Sort(codes); !slices.Equal(codes, []int{201, 412, 412}) {
			t.Errorf("statuses %v, want one 201 and two 412", codes)
		}
	})
}
