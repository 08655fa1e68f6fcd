package management

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/sandbox"
	"github.com/warrenmq/warren/broker/management/internal/transfer"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/moveplan"
	"github.com/warrenmq/warren/internal/standby"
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

const lacksComponent = "the dry run failed unexpectedly"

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
	realMoves := func() []moveplan.Request {
		return slices.DeleteFunc(slices.Clone(w.server.cfg.Moves.(*fakeMoves).requests), func(r moveplan.Request) bool { return r.DryRun })
	}
	state := func() string {
		return fmt.Sprint(w.top.AppendSnapshot(nil), w.users, w.limits, w.permissions, w.topics, w.closed, w.replicas.told, w.operated, w.maintained,
			w.obeyed, w.forgot, w.rebalanced, w.streams.offsets, w.server.vhosts.traces("/"), realMoves(), strings.Count(w.log.String(), "msg=audit"))
	}
	before, passed := state(), 0
	for _, e := range w.server.gate.Endpoints() {
		rec := httptest.NewRecorder()
		w.server.Operator().ServeHTTP(rec, exampleRequest(&e))
		if after := state(); after != before || rec.Header().Get(dryrun.Header) == "" {
			t.Fatalf("%s %s: %d %v, and changed\n%s\nto\n%s", e.Method, e.Pattern, rec.Code, rec.Header(), before, after)
		}
		if strings.Contains(rec.Body.String(), lacksComponent) {
			t.Errorf("%s %s: %s\n%s", e.Method, e.Pattern, rec.Body, &w.log)
		}
		if rec.Code < 300 && !strings.Contains(rec.Header().Get(dryrun.UncheckedHeader), "only the access") {
			passed++
		}
	}
	if passed < 50 {
		t.Errorf("only %d dry runs have passed their handlers' checks, so the example requests are outdated", passed)
	}
}

func TestRoutesWithoutTheFieldRefuseADryRunInTheBody(t *testing.T) {
	w := newWorld(t)
	_, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{
		VHost: "/", Name: "q", Durable: true, Group: 1, Arguments: topology.Arguments{"x-queue-type": "stream"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	w.steps([]step{{"PUT /api/exchanges/%2F/x {}", 201, ""}, {`PUT /api/users/u {"password":"old","tags":""}`, 201, ""}})
	if _, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "plain", Durable: true, Group: 1}}); err != nil {
		t.Fatal(err)
	}
	w.groups = []GroupPlan{{ID: 1}}
	for _, e := range w.server.gate.Endpoints() {
		if e.Method == http.MethodGet || e.Tag == api.Standby || e.Form != "" || e.Pattern == transfer.RestoreMessagesPath || strings.Contains(e.Body, "dry_run:") {
			continue
		}
		for _, field := range []string{`"dry_run":true`, `"DryRun":"true"`} {
			example := exampleRequest(&e)
			body, _ := io.ReadAll(example.Body) // reads from a string
			text := strings.Replace("{"+field+","+string(body[1:]), ",}", "}", 1)
			rec := httptest.NewRecorder()
			path := strings.Replace(example.URL.EscapedPath(), "/warren/dry-run", "", 1)
			path = strings.Replace(path, "/q/messages/edit", "/plain/messages/edit", 1) // a stream cannot be edited
			w.server.Operator().ServeHTTP(rec, httptest.NewRequest(e.Method, path, strings.NewReader(text)))
			if rec.Code != http.StatusBadRequest || !strings.Contains(strings.ToLower(rec.Body.String()), `field \"dry`) {
				t.Errorf("%s %s %s: %d %s", e.Method, e.Pattern, text, rec.Code, rec.Body)
			}
		}
	}
	w.steps([]step{
		{`PUT /api/policies/%2F/p {"pattern":".","definition":{"max-length":1},"dry_run":true}`, 400, "/api/warren/dry-run/"},
		{`PUT /api/policies/%2F/p {"pattern":".","definition":{"max-length":1},"dry_run":false}`, 201, ""},
	})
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

// previewOnly is a cluster that fails the test unless it is asked for a preview.
type previewOnly struct {
	*fakeMoves
	*fakeStandby
	Balancer
	QueueBalancer // only its previews are implemented
	t             *testing.T
}

func (p previewOnly) expect(preview bool) {
	if !preview {
		p.t.Error("a dry run has requested the real operation")
	}
}

func (p previewOnly) Move(ctx context.Context, vhost, name string, r moveplan.Request) (moveplan.Plan, error) {
	if p.expect(r.DryRun); name == "stream" {
		return moveplan.Plan{}, api.BadRequest("a stream cannot move")
	}
	return p.fakeMoves.Move(ctx, vhost, name, r)
}

// The previews of a standby call its peer, which must get the real requests.
func (p previewOnly) Switchover(ctx context.Context, r standby.SwitchoverRequest) (standby.Status, error) {
	p.expect(r.DryRun && !dryrun.Active(ctx))
	return p.fakeStandby.Switchover(ctx, r)
}

func (p previewOnly) Failback(ctx context.Context, r standby.FailbackRequest, caller string) (standby.Failback, error) {
	p.expect(r.DryRun && !dryrun.Active(ctx))
	return p.fakeStandby.Failback(ctx, r, caller)
}

func (previewOnly) PreviewLeaders(map[uint64]GroupLoad, bool) map[uint64]string { return nil }

func (previewOnly) PlanPacking(context.Context, func(*topology.Queue) bool) (map[queue.ID]uint64, error) {
	return nil, nil
}

func TestThePrefixAndTheFieldRequestTheSameDryRun(t *testing.T) {
	w := withDeadLetters(t)
	if _, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{
		VHost: "/", Name: "stream", Durable: true, Group: 1, Arguments: topology.Arguments{"x-queue-type": "stream"},
	}}); err != nil {
		t.Fatal(err)
	}
	cluster := previewOnly{fakeMoves: new(fakeMoves), fakeStandby: new(fakeStandby), Balancer: &w.balancer, t: t}
	w.server.cfg.Moves, w.server.cfg.StandbyOperator, w.server.cfg.Balancer = cluster, cluster, cluster
	w.addUser("admin", "administrator", "/")
	w.addUser("outsider", "management")
	w.addUser("unpermitted", "management")
	w.permissions = append(w.permissions, auth.Permission{User: "unpermitted", VHost: "/"})
	const queues, exchange = "/api/warren/queues/%2F/", "POST /api/warren/exchanges/%2F/none/messages/"
	tested := make(map[string]bool)
	for _, c := range []struct {
		request, fields string
		code            int // for the administrator
	}{
		{"PUT " + queues + "q/move", `"node":"n1"`, 200},
		{"PUT " + queues + "stream/move", `"node":"n1"`, 400},
		{"POST " + queues + "q/messages/delete", `"filter":{}`, 200},
		{"POST " + queues + "none/messages/delete", `"filter":{}`, 404},
		{"POST " + queues + "q/messages/move", `"numbers":[1],"to":{"queue":"q"}`, 200},
		{"POST " + queues + "q/messages/requeue", `"filter":{}`, 200},
		{exchange + "delete", `"filter":{}`, 404},
		{exchange + "move", `"filter":{},"to":{"queue":"q"}`, 404},
		{exchange + "requeue", `"filter":{}`, 404},
		{"POST /api/warren/rebalance", `"type":"all"`, 200},
		{"POST /api/warren/rebalance", `"pack":true`, 200},
		{"POST /api/warren/rebalance", `"type":"none"`, 400},
		{"POST /api/standby/switchover", `"force":true`, 200},
		{"POST /api/standby/failback", `"accept_loss":true`, 200},
	} {
		tested[strings.NewReplacer("%2F/q/", "{vhost}/{queue}/", "%2F/none/", "{vhost}/{exchange}/").Replace(c.request)] = true
		prefixed := strings.Replace(c.request, "/api/", dryrun.Path("/api/"), 1) + " {" + c.fields
		for _, user := range []string{"admin", "", "outsider", "unpermitted"} {
			want := w.as(user, c.request+" {"+c.fields+`,"dry_run":true}`)
			if user == "admin" && (want.Code != c.code || want.Header().Get(dryrun.Header) == "") || user != "admin" && want.Code < 400 {
				t.Errorf("%s with the field, as %q: %d %s", c.request, user, want.Code, want.Body)
			}
			for _, request := range []string{prefixed + "}", prefixed + `,"dry_run":true}`, prefixed + `,"dry_run":false}`} {
				if got := w.as(user, request); got.Code != want.Code || got.Body.String() != want.Body.String() {
					t.Errorf("%s as %q: %d %s, but with the field %d %s", request, user, got.Code, got.Body, want.Code, want.Body)
				}
			}
		}
	}
	w.steps([]step{{`POST /api/standby/failback {"Dry_Run":true}`, 200, "status"}})
	if len(w.operated) > 0 || strings.Contains(w.log.String(), "msg=audit") {
		t.Errorf("dry runs have made the operations %+v, or were audited:\n%s", w.operated, &w.log)
	}
	for _, e := range w.server.gate.Endpoints() {
		if name := e.Method + " " + e.Pattern; strings.Contains(e.Body, "dry_run:") && !tested[name] {
			t.Errorf("%s has the field dry_run, but no case in this test", name)
		}
	}
}

func TestDryRunFailsIfItsSandboxLacksADependency(t *testing.T) {
	w := newWorld(t)
	used := false
	w.server.cfg.ForgetReplaced = func(context.Context, string, bool) (int, error) { used = true; return 1, nil }
	if cfg := w.server.sandboxed(new(sandbox.Definitions)).cfg; cfg.Retirements != nil || cfg.Local != nil || cfg.Streams.Groups != nil {
		t.Errorf("the sandbox has dependencies that it does not list: %+v", cfg)
	}
	runner := dryRunner{server: w.server, turn: make(chan struct{}, 1)}
	for name, match := range map[string]string{
		"an optional dependency": "DELETE /api/warren/nodes/{node}/replaced",
		"a required dependency":  "POST /api/warren/nodes/{node}/log/rotation", // the request below skips its check of dryrun.Active
		"a route":                "POST /api/none",
	} {
		handler := runner.handler(&api.Endpoint{Route: api.Route{Match: match}})
		err := handler(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil), api.Params{"node": "n1"})
		if err == nil || used || len(w.obeyed) > 0 {
			t.Errorf("without %s: error %v, used %t, commands %v", name, err, used, w.obeyed)
		}
	}
}

func TestTheDryRunOfForgettingANodeNamesWhatItDiscards(t *testing.T) {
	w := newWorld(t)
	const path = "DELETE /api/warren/dry-run/warren/nodes/"
	w.steps([]step{{path + "n1?force=true", 204, ""}, {path + "n1/replaced?force=true", 204, ""}, {path + "n3/replaced", 404, objectNotFound}})
	for _, q := range []topology.Queue{{Name: "solo", Durable: true, Group: 1}, {Name: "here", Durable: true, Group: 2}, {Name: "fleeting", Home: "n2"}} {
		q.VHost = "/"
		if _, err := w.top.Apply(topology.DeclareQueue{Queue: q}); err != nil {
			t.Fatal(err)
		}
	}
	w.groups = []GroupPlan{{ID: 1, Replicas: []string{"n2"}}, {ID: 2, Replicas: []string{"n1"}}}
	w.sight = LocalView{Node: "n1", Groups: []GroupMember{{Group: 2, Leading: true}}}
	const solo = `"--force gives up a replica on n2 that may have the only copy of messages in queue group 1. ` +
		`Queues: 'solo' in vhost '/'. Other running replicas: none."]}`
	for node, want := range map[string]string{
		"n2":          solo,
		"n2/replaced": `{"losses":[` + solo,
		"n1":          "group 2. Queues: 'here' in vhost '/'.",
		"n2/":         "Queues: 'fleeting' in vhost '/'. Other copies: none.",
		"n1/replaced": `{"losses":[]}`, // the node keeps its current data directory
	} {
		r := httptest.NewRequest(http.MethodDelete, "/api/warren/dry-run/warren/nodes/"+strings.TrimSuffix(node, "/")+"?force=true", nil)
		plain, listed := httptest.NewRecorder(), httptest.NewRecorder()
		w.server.Operator().ServeHTTP(plain, r)
		if warned := plain.Header().Get("Warren-Losses") != ""; plain.Code != http.StatusNoContent || warned == (node == "n1/replaced") {
			t.Errorf("%s: the response is %d with %v", node, plain.Code, plain.Header())
		}
		r.Header.Set("Prefer", "return=representation")
		if w.server.Operator().ServeHTTP(listed, r); listed.Code != http.StatusOK || !strings.Contains(listed.Body.String(), want) {
			t.Errorf("%s: the list is %d %s, want %s", node, listed.Code, listed.Body, want)
		}
	}
}
