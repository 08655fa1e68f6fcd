package management

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/internal/policyeffect"
	"github.com/warrenmq/warren/broker/topology"
)

// previewRequest turns a PUT or a DELETE of a policy into the request for its preview.
func previewRequest(change string) string {
	method, rest, _ := strings.Cut(change, " ")
	path, body, _ := strings.Cut(rest, " ")
	if method == "DELETE" {
		return "POST " + path + "/delete-preview"
	}
	return "POST " + path + "/preview " + body
}

func (w *world) previewPolicy(change string) (p policyeffect.PolicyPreview) {
	w.t.Helper()
	code, body := w.do(previewRequest(change))
	if err := json.Unmarshal([]byte(body), &p); err != nil || code != 200 {
		w.t.Fatalf("%s: %d %s (%v)", change, code, body, err)
	}
	return p
}

// changePolicy makes a change, passes the new settings to the leaders, and returns the number of ready messages that disappear.
func (w *ledWorld) changePolicy(change string) uint64 {
	w.t.Helper()
	before := w.readyMessages()
	if code, body := w.do(change); code >= 300 {
		w.t.Fatalf("%s: %d %s", change, code, body)
	}
	for _, q := range w.top.Queues("/") {
		w.must(w.led[q.Group].engine.Configure(w.t.Context(), q.ID, w.top.Settings(q)))
	}
	return before - w.readyMessages()
}

func (w *ledWorld) readyMessages() (sum uint64) {
	synctest.Wait()
	for _, g := range w.led {
		all, err := g.engine.All(w.t.Context())
		w.must(err)
		for i := range all {
			sum += all[i].Ready
		}
	}
	return sum
}

func randomPolicyChange(r *rand.Rand, t *topology.Topology) (change, name string, operator bool) {
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	name, operator = pick("a", "b", "c"), r.IntN(4) == 0
	path, more := "/api/policies/%2F/"+name, pick("", "", `,"overflow":"reject-publish"`, `,"delivery-limit":3`, `,"max-age":"1D"`)
	if operator {
		path, more = "/api/operator-policies/%2F/"+name, ""
	}
	more += pick("", `,"inherit":true`)
	if t.Policy("/", operator, name) != nil && r.IntN(3) == 0 {
		return "DELETE " + path, name, operator
	}
	return fmt.Sprintf(`PUT %s {"pattern":%q,"priority":%d,"apply-to":%q,"definition":{%q:%d%s}}`, path, pick("", "^q[0-3]", "[2-7]$"), r.IntN(3),
		pick("all", "queues", "quorum_queues"), pick("max-length", "max-length", "max-length-bytes"), r.IntN(30), more), name, operator
}

// All messages have the same size, so even the estimates are right.
func TestPolicyPreviewEqualsTheRealChange(t *testing.T) {
	var removing, removingByDeletion int
	for seed := range uint64(6) {
		synctest.Test(t, func(t *testing.T) {
			w, r := newLedWorld(t), rand.New(rand.NewPCG(seed, 0))
			for i := range 8 {
				args := []topology.Arguments{nil, {"x-queue-type": "quorum"}, {"x-max-length": int64(25)}}[r.IntN(3)]
				w.declare(topology.Queue{VHost: "/", Name: fmt.Sprint("q", i), Group: uint64(1 + i%ledGroups), Arguments: args})
			}
			for range 40 {
				for _, q := range w.top.Queues("/") {
					w.publish(q, 1+r.IntN(12))
				}
				change, name, operator := randomPolicyChange(r, w.top)
				ready, definitions := w.readyMessages(), string(w.top.AppendSnapshot(nil))
				p := w.previewPolicy(change)
				if w.readyMessages() != ready || string(w.top.AppendSnapshot(nil)) != definitions {
					t.Fatalf("the preview of %s changed something", change)
				}
				removed := w.changePolicy(change)
				if p.Removal.Messages == nil || *p.Removal.Messages != removed {
					t.Fatalf("seed %d: %s removed %d messages, but the preview says %+v", seed, change, removed, p.Removals)
				}
				if got := queuesWithPolicy(w.top, operator, name); !slices.Equal(got, p.Applies.Queues.Names) {
					t.Fatalf("seed %d: %s applies to %q, but the preview says %q", seed, change, got, p.Applies.Queues.Names)
				}
				if removed > 0 {
					removing++
					removingByDeletion += strings.Count(change, "DELETE")
				}
			}
		})
	}
	if removing < 40 || removingByDeletion == 0 {
		t.Errorf("only %d changes removed messages, and %d of them were deletions", removing, removingByDeletion)
	}
}

func queuesWithPolicy(t *topology.Topology, operator bool, name string) (names []string) {
	for _, q := range t.Queues("/") {
		p, byOperator := t.QueuePolicies(q)
		if operator {
			p = byOperator
		}
		if p.Includes(name) {
			names = append(names, q.Name)
		}
	}
	return names
}

func TestPolicyPreviewOfEachLimit(t *testing.T) {
	const stream = `"stream-max-segment-size-bytes":10,`
	for _, c := range []struct {
		queue, definition, want string
		removed                 uint64
	}{
		{"q", `"max-length":20`, "5 messages above the limit of 20 would be discarded", 5},
		{"q", `"max-length":20,"overflow":"reject-publish"`, "No messages would be removed.", 0},
		{"q", `"max-length":20,"max-length-bytes":10`, "An estimated 15 messages would be removed from 1 queue", 15},
		{"q", `"max-length":20,"dead-letter-exchange":"x"`, `discarded, because the exchange "x" for dead letters does not exist`, 5},
		{"q", `"max-length":20,"dead-letter-exchange":"amq.topic"`, `discarded, because the exchange "amq.topic" for dead letters has no bindings`, 5},
		{"q", `"max-length":20,"dead-letter-exchange":"","dead-letter-routing-key":"s"`, "(5 dead-lettered, 0 discarded)", 5},
		{"q", `"message-ttl":0`, "25 messages without time to live", 25},
		{"q", `"message-ttl":2500`, "An unknown number of messages (at most 25) older than 2.5s", 15},
		{"q", `"message-ttl":60000`, "25 messages still unconsumed at the age of 1m0s", 0},
		{"q", `"expires":60000`, "25 messages would be discarded with the queue", 0},
		{"s", `"max-length-bytes":1`, "No messages would be removed.", 0},
		{"s", stream + `"max-length-bytes":4`, "An estimated 20 messages in segments above the limit of 4 bytes", 20},
		{"s", stream + `"max-age":"2s"`, "An unknown number of messages (at most 25) in segments older than 2s", 20},
		{"s", stream + `"max-age":"1h"`, "1 queue could lose messages or be deleted later.", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newLedWorld(t)
			q := w.declare(topology.Queue{VHost: "/", Name: "q", Group: 1})
			s := w.declare(topology.Queue{VHost: "/", Name: "s", Group: 1, Arguments: topology.Arguments{"x-queue-type": "stream"}})
			for range 5 {
				w.publish(q, 5)
				w.publish(s, 5)
				time.Sleep(time.Second)
			}
			change := fmt.Sprintf(`PUT /api/policies/%%2F/p {"pattern":"^%s$","definition":{%s}}`, c.queue, c.definition)
			p := w.previewPolicy(change)
			text := p.Removal.Summary
			for _, r := range p.Removals {
				text += " " + r.Detail
			}
			removed := w.changePolicy(change)
			if !strings.Contains(text, c.want) || removed != c.removed {
				t.Errorf("%s removed %d messages, want %d; the preview says %q, want %q", c.definition, removed, c.removed, text, c.want)
			}
			if n := p.Removal.Messages; (n == nil) != strings.Contains(c.want, "unknown") || (n != nil && *n != removed) {
				t.Errorf("%s removed %d messages, but the total is %+v", c.definition, removed, p.Removal)
			}
		})
	}
}

func TestPolicyPreviewTellsUnknownFromEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLedWorld(t)
		w.publish(w.declare(topology.Queue{VHost: "/", Name: "full", Group: 1}), 5)
		w.define(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "unused", Durable: true, Group: 2}})
		expect := func(want string) {
			t.Helper()
			synctest.Wait()
			w.steps([]step{{`POST /api/policies/%2F/p/preview {"pattern":"","definition":{"max-length":1}}`, 200, want}})
		}
		const unknown = `{"messages":null,"known":0,"dead_lettered":0,"estimated":false,"queues":0,"queues_unknown":1,`
		expect(`{"messages":4,"known":4,"dead_lettered":0,"estimated":false,"queues":1,"queues_unknown":0,`)
		w.silent = "n2"
		expect(unknown)
		w.silent = ""
		w.led[1].stop() // the node responds, but no longer serves the group
		expect(unknown)
	})
}

func TestPolicyPreviewExplainsWhichPolicyWins(t *testing.T) {
	w := newWorld(t)
	declare(t, w, "q.displaced", "q.outranked")
	const put = "PUT /api/policies/%2F/"
	const added = put + `new {"pattern":"^q|^amq.topic","priority":1,"definition":{"delivery-limit":3,"message-ttl":9}}`
	w.steps([]step{
		{"PUT /api/queues/%2F/q.classic {}", 201, ""},
		{put + `old {"pattern":"displaced","definition":{"message-ttl":5,"dead-letter-exchange":"x"}}`, 201, ""},
		{put + `high {"pattern":"outranked","priority":2,"definition":{"message-ttl":5}}`, 201, ""},
		{previewRequest(added), 200, `"applies":{"queues":{"count":1,"names":["q.displaced"]},"exchanges":{"count":1,"names":["amq.topic"]}}`},
		{previewRequest(added), 200, `"displaced":[{"policy":"old","successor":"new","keys":["dead-letter-exchange"],`},
		{previewRequest(added), 200, `which has the priority 2","queues":{"count":1,"names":["q.outranked"]}`},
		{previewRequest(added), 200, `a whole policy that has delivery-limit","queues":{"count":1,"names":["q.classic"]}`},
		{added, 201, ""},
		{previewRequest(added), 200, `"displaced":[]`},
		{previewRequest("DELETE /api/policies/%2F/new"), 200, `"displaced":[{"policy":"new","successor":"old","keys":["delivery-limit"],`},
	})
}

func TestPolicyPreviewRefusesWhatTheChangeRefuses(t *testing.T) {
	w := newWorld(t)
	w.top.SetLevel(level.Fifth)
	w.health.MetadataReady = true
	w.addUser("reader", "management", "/")
	w.addUser("maker", "policymaker", "/")
	w.addUser("outsider", "policymaker")
	const valid = ` {"pattern":"","definition":{"max-length":1}}`
	for _, c := range [][2]string{
		{"reader", "PUT /api/policies/%2F/p" + valid},
		{"outsider", "PUT /api/policies/%2F/p" + valid},
		{"outsider", "DELETE /api/policies/%2F/p"},
		{"maker", "PUT /api/operator-policies/%2F/p" + valid},
		{"maker", "DELETE /api/operator-policies/%2F/p"},
		{"maker", "PUT /api/policies/none/p" + valid},
		{"maker", "DELETE /api/policies/%2F/none"},
		{"maker", `PUT /api/policies/%2F/p {"pattern":"(","definition":{"max-lenght":1}}`},
		{"maker", `PUT /api/policies/%2F/p {"pattern":"","definition":{"inherit":true}}`},
		{"maker", `PUT /api/policies/%2F/p {"pattern":"","definition":{"max-unacked":1}}`}, // needs level 6
	} {
		got, want := w.as(c[0], previewRequest(c[1])), w.as(c[0], c[1])
		if want.Code < 400 || got.Code != want.Code || got.Body.String() != want.Body.String() || errorCode(got) != errorCode(want) {
			t.Errorf("%q: the preview gives %d %s, and the change %d %s", c, got.Code, got.Body, want.Code, want.Body)
		}
	}
}

func TestQueueSettingsComeFromTheDescriptors(t *testing.T) {
	w := newWorld(t)
	w.top.SetLevel(level.Fifth)
	const get = "GET /api/warren/queue-settings"
	w.steps([]step{
		{get, 200, `"places":["argument","policy","operator_policy"],"applies_to":["classic","quorum"],"skipped_by":["stream"],"removes":"waiting messages"}`},
		{get, 200, `"words":["drop-head","reject-publish","reject-publish-dlx"]`},
		{get, 200, `"places":["policy"],"applies_to":["exchange"]}`},
		{get, 200, `"unavailable":"max-unacked `},
	})
}

func TestInheritShowsWhereEachKeyComesFrom(t *testing.T) {
	w := newWorld(t)
	declare(t, w, "q")
	const put = "PUT /api/policies/%2F/"
	limit := func(more string) string {
		return put + `limit {"pattern":"^q|^amq.topic","priority":1,"definition":{"max-unacked":1` + more + `}}`
	}
	const inherit = `,"inherit":true`
	w.steps([]step{
		{put + `base {"pattern":"^q|^amq.topic","definition":{"group-key":"group-id","max-length":9}}`, 201, ""},
		{previewRequest(limit("")), 200, `"offer_inherit":true`},
		{previewRequest(limit(`,"group-key":"group-id","max-length":9`)), 200, `"offer_inherit":false`},
		{previewRequest(limit(inherit)), 200, `"displaced":[]`},
		{previewRequest(limit(inherit)), 200, `"sources":{"group-key":"base","max-length":"base","max-unacked":"limit"}`},
		{previewRequest(limit(inherit + `,"fair-key":"routing-key"`)), 200, "fair-key cannot be combined with group-key"},
		{limit(inherit), 201, ""},
		{`PUT /api/operator-policies/%2F/cap {"pattern":"^q","definition":{"max-length":5,"max-unacked":7}}`, 201, ""},
		{"GET /api/queues/%2F/q", 200, `"effective_policy_definition":{"group-key":"group-id","inherit":true,"max-length":5,"max-unacked":1}`},
		{"GET /api/queues/%2F/q", 200, `{"group-key":{"policy":"base"},"inherit":{"policy":"limit"},"max-length":{"operator_policy":"cap"},"max-unacked":{"policy":"limit"}}`},
		{"GET /api/exchanges/%2F/amq.topic", 200, `"max-length":{"policy":"base"}`},
		{"GET /api/warren/queues/%2F/q/explain", 200, `{"key":"group-key","value":"group-id","source":"policy","policy":"base"}`},
		{"GET /api/policies/%2F/limit", 200, `"definition":{"inherit":true,"max-unacked":1}`},
		{previewRequest("DELETE /api/policies/%2F/base"), 200, `"keys":["group-key","max-length"]`},
		{previewRequest(limit("")), 200, `"offer_inherit":true`},
	})
	w.health.MetadataReady = true
	w.addUser("maker", "policymaker", "/")
	if got := w.as("maker", limit(inherit+`,"fair-key":"routing-key"`)); !strings.Contains(fmt.Sprint(got.Header()), "fair-key cannot be combined") {
		t.Errorf("a conflict gives no warning: %d %v", got.Code, got.Header())
	}
}

func TestInheritIsNotOfferedBelowLevel7(t *testing.T) {
	w := newWorld(t)
	w.top.SetLevel(level.Sixth)
	w.steps([]step{
		{`PUT /api/policies/%2F/b {"pattern":"","definition":{"expires":9}}`, 201, ""},
		{`POST /api/policies/%2F/a/preview {"pattern":"","definition":{"max-length":9}}`, 200, `"offer_inherit":false`},
		{`PUT /api/policies/%2F/a {"pattern":"","definition":{"max-length":9,"inherit":true}}`, 400, "needs cluster level 7"},
	})
}

// A backup holds the exact export.
func TestInheritSurvivesAnExportAndItsImport(t *testing.T) {
	merged := 0
	for seed := range uint64(20) {
		source, r := newWorld(t), rand.New(rand.NewPCG(seed, 2))
		declare(t, source, "q1", "q2", "q5")
		for range 12 {
			change, _, _ := randomPolicyChange(r, source.top)
			if code, body := source.do(change); code >= 300 {
				t.Fatalf("%s: %d %s", change, code, body)
			}
		}
		for _, query := range []string{"", "?exact=true"} {
			target := newWorld(t)
			_, export := source.do("GET /api/definitions" + query)
			if code, body := target.do("POST /api/definitions " + export); code >= 300 {
				t.Fatalf("seed %d: %d %s", seed, code, body)
			}
			for _, q := range source.top.Queues("/") {
				request := "GET /api/warren/queues/%2F/" + q.Name + "/explain"
				_, want := source.do(request)
				if _, got := target.do(request); got != want {
					t.Fatalf("seed %d: got %s, want %s", seed, got, want)
				}
				if user, _ := source.top.QueuePolicies(q); len(user.Chain()) > 1 {
					merged++
				}
			}
		}
	}
	if merged < 10 {
		t.Errorf("only %d queues had merged policies", merged)
	}
}
