package management

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/dryrun"
)

// exampleFields has a valid value for each field of a request body that a route needs.
var exampleFields = map[string]string{
	"name": `"n"`, "value": `"1"`, "tags": `""`, "password": `"p"`, "configure": `""`, "write": `""`, "read": `""`, "exchange": `"x"`,
	"pattern": `"."`, "definition": `{"max-length":1}`, "node": `"n1"`, "count": "5", "vhost_pattern": `".*"`, "queue_pattern": `".*"`,
	"strategy": `"all"`, "offset": "0", "deliver_at": "0", "partitions": "2", "users": `["u"]`, "vhosts": `[{"name":"new"}]`, "tracing": "true",
}

func exampleRequest(e *api.Endpoint) *http.Request {
	names := map[string]string{"{vhost}": "%2F", "{node}": "n1", "{user}": "u", "{group}": "1", "{number}": "1", "{queue}": "q", "{destination}": "q"}
	path := regexp.MustCompile(`\{\w+\}`).ReplaceAllStringFunc(e.Pattern, func(variable string) string {
		if name, ok := names[variable]; ok {
			return name
		}
		return "x"
	})
	var fields []string
	for field := range strings.FieldsSeq(e.Body) {
		if name, _, _ := strings.Cut(field, ":"); exampleFields[name] != "" {
			fields = append(fields, fmt.Sprintf("%q:%s", name, exampleFields[name]))
		}
	}
	return httptest.NewRequest(e.Method, dryrun.Path(path), strings.NewReader("{"+strings.Join(fields, ",")+"}"))
}

func TestNoDryRunChangesAnything(t *testing.T) {
	w := newWorld(t)
	_, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{
		VHost: "/", Name: "q", Durable: true, Group: 1, Arguments: topology.Arguments{"x-queue-type": "stream"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	w.steps([]step{
		{"PUT /api/exchanges/%2F/x {}", 201, ""}, {`PUT /api/users/u {"password":"old","tags":""}`, 201, ""},
		{`PUT /api/permissions/%2F/u {"configure":"a","write":"","read":""}`, 201, ""}, {`PUT /api/global-parameters/x {"value":0}`, 201, ""},
	})
	w.clients, w.groups, w.streams.offsets = []Connection{{Name: "x", User: "u", VHost: "/"}}, []GroupPlan{{ID: 1}}, map[string]uint64{"x": 3}
	state := func() string {
		return fmt.Sprint(w.top.AppendSnapshot(nil), w.users, w.limits, w.permissions, w.topics, w.closed, w.replicas.told, w.operated, w.maintained,
			w.obeyed, w.forgot, w.rebalanced, w.streams.offsets, w.server.vhosts.traces("/"), w.server.cfg.Moves, strings.Count(w.log.String(), "msg=audit"))
	}
	before, passed, unknown := state(), 0, slices.Clone(dryRunPaths)
	for _, e := range w.server.gate.Endpoints() {
		unknown = slices.DeleteFunc(unknown, func(path string) bool { return "/api/"+path == e.Pattern && e.Method != http.MethodGet })
		rec := httptest.NewRecorder()
		w.server.Operator().ServeHTTP(rec, exampleRequest(&e))
		if after := state(); after != before || rec.Header().Get(dryrun.Header) == "" {
			t.Fatalf("%s %s: %d %v, and changed\n%s\nto\n%s", e.Method, e.Pattern, rec.Code, rec.Header(), before, after)
		}
		if rec.Code < 300 && !strings.Contains(rec.Header().Get(dryrun.UncheckedHeader), "only the access") {
			passed++
		}
	}
	if len(unknown) > 0 {
		t.Errorf("dryRunPaths lists %q, which are not served", unknown)
	}
	if passed < 50 {
		t.Errorf("only %d dry runs have passed their handlers' checks, so the example requests are outdated", passed)
	}
}

func TestDryRunsNeedTheAccessOfTheirRequests(t *testing.T) {
	w := newWorld(t)
	w.addUser("tenant", "management")
	refused := 0
	for _, e := range w.server.gate.Endpoints() {
		if e.Method == http.MethodGet || e.Tag <= api.LoggingIn {
			continue
		}
		dry := e.Method + " " + exampleRequest(&e).URL.EscapedPath() + " {}"
		for _, user := range []string{"", "tenant"} {
			got, want := w.as(user, dry), w.as(user, strings.Replace(dry, dryrun.Path("/api/"), "/api/", 1))
			if want.Code != http.StatusUnauthorized {
				continue
			}
			if refused++; got.Code != want.Code || got.Body.String() != want.Body.String() {
				t.Errorf("%s as %q: %d %s, want %d %s", dry, user, got.Code, got.Body, want.Code, want.Body)
			}
		}
	}
	if refused < 200 {
		t.Errorf("only %d requests were refused", refused)
	}
}

func TestDryRunOfADeletionChecksItsConditions(t *testing.T) {
	const deletion = "DELETE /api/warren/dry-run/queues/%2F/q"
	for _, c := range []struct {
		name   string
		change func(*observe.Queue)
		query  string
		want   string
	}{
		{"ready", func(q *observe.Queue) { q.Ready = 1 }, "?if-empty=true", "not empty"},
		{"scheduled", func(q *observe.Queue) { q.Scheduled = 1 }, "?if-empty=true", "not empty"},
		{"pending dead letter", func(q *observe.Queue) { q.DeadLetters = 1 }, "?if-empty=true", "not empty"},
		{"consumer", func(q *observe.Queue) { q.Consumers = 1 }, "?if-unused=true", "in use"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			declare(t, w, "q")
			w.all = make([]observe.Queue, 1)
			w.all[0].Queue = w.top.Queue("/", "q").ID
			w.steps([]step{{deletion + c.query, 204, ""}})
			c.change(&w.all[0])
			w.steps([]step{{deletion + c.query, 400, c.want}, {deletion, 204, ""}})
		})
	}
}

func TestDryRunsNeedTheQueuesLeaderOnlyIfTheRequestDoes(t *testing.T) {
	w := newWorld(t)
	declare(t, w, "first")
	declare(t, w, "q") // the leader of every second queue does not respond
	const path = "DELETE /api/warren/dry-run/queues/%2F/q"
	w.steps([]step{{path + "/contents", 503, "did not respond"}, {path + "?if-unused=true", 503, "did not respond"}, {path, 204, ""}})
}
