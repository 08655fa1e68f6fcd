package management

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/internal/mqtt"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/mqttstate/memstore"
	"github.com/warrenmq/warren/internal/budget"
)

func testMQTT() MQTT {
	return MQTT{Store: memstore.New(nil).Node("n1@0123"), Exchange: "amq.topic", RoutingKey: func(topic string) string { return strings.ReplaceAll(topic, "/", ".") }}
}

func (w *world) applyMQTT(c mqttstate.Command) mqttstate.Result {
	r, err := w.server.cfg.MQTT.Store.Apply(w.t.Context(), c)
	if err != nil {
		w.t.Fatal(err)
	}
	return r
}

func (w *world) retain(topic, payload string) {
	w.applyMQTT(mqttstate.Retain{VHost: "/", Message: mqttstate.Message{Topic: topic, QoS: 1, Payload: []byte(payload), ClientID: "device"}})
}

func (w *world) openSession(clientID string) *mqttstate.Session {
	return w.applyMQTT(mqttstate.Open{Key: mqttstate.Key{VHost: "/", ClientID: clientID}, Connection: clientID, User: "owner", Expiry: 60}).Session
}

const retainedPath, sessionsPath = "/api/warren/mqtt/retained/%2F", "/api/warren/mqtt/sessions/%2F"

func TestRetainedMessages(t *testing.T) {
	w := newWorld(t)
	long := "x" + strings.Repeat("é", mqtt.RetainedPreviewBytes)
	w.retain("a/b", long)
	w.retain("a/c/", "\xff")
	w.retain("$SYS/x", "y")
	w.steps([]step{
		{"GET " + retainedPath + "?columns=topic", 200, `[{"topic":"$SYS/x"},{"topic":"a/b"},{"topic":"a/c/"}]`},
		{"GET " + retainedPath + "?columns=payload&topic_filter=a/%2B", 200, `[{"payload":"` + long[:mqtt.RetainedPreviewBytes-1] + `"}]`},
		{"GET " + retainedPath + "?page=1&name=sys", 200, `"filtered_count":1`},
		{"GET " + retainedPath + "?topic_filter=a%23", 400, "wildcard"},
		{"GET " + retainedPath + "/a%2Fb", 200, long},
		{"GET " + retainedPath + "/a%2Fc%2F", 200, `"payload":"/w==","payload_encoding":"base64"`},
		{"GET /api/warren/mqtt/retained/missing", 404, "Not Found"},
		{"DELETE " + retainedPath + "/%23", 400, "wildcards"},
		{"DELETE " + retainedPath + "/a%2Fb", 204, ""},
		{"DELETE " + retainedPath + "/a%2Fb", 404, "Not Found"},
		{"GET " + retainedPath + "/a%2Fb", 404, "Not Found"},
		{"GET /api/warren/audit", 200, `"what":"retained_message.deleted"`},
	})
}

func TestMQTTSessions(t *testing.T) {
	w := newWorld(t)
	for i := range mqtt.SessionsPerLock + 1 {
		w.openSession(fmt.Sprint("z", i))
	}
	s := w.openSession("a/b")
	w.applyMQTT(mqttstate.Update{Key: s.Key, Generation: s.Generation, Join: []mqttstate.Share{{Name: "g", Filter: "f"}}})
	w.steps([]step{
		{"GET " + sessionsPath + "?page=1&page_size=1", 200, fmt.Sprint(`"total_count":`, mqtt.SessionsPerLock+2)},
		{"GET " + sessionsPath + "?page=1&name=a/b", 200, `"connected":true,"node":"n1","user":"owner"`},
		{"GET " + sessionsPath + "?page=1&name=a/b", 200, `"shared_subscriptions":["$share/g/f"]`},
		{"DELETE " + sessionsPath + "/a%2Fb", 204, ""},
		{"DELETE " + sessionsPath + "/a%2Fb", 404, "Not Found"},
		{"GET /api/warren/audit", 200, `"what":"mqtt_session.deleted"`},
	})
}

func TestMQTTRoutesCheckPermissions(t *testing.T) {
	w := newWorld(t)
	w.retain("open/a", "x")
	w.retain("secret/a", "x")
	w.openSession("mine")
	w.openSession("other")
	w.steps([]step{{`PUT /api/users/u {"password":"p","tags":"management"}`, 201, ""}})
	expect := func(method, path string, code int, body string) {
		t.Helper()
		r, recorder := httptest.NewRequest(method, path, nil), httptest.NewRecorder()
		r.SetBasicAuth("u", "p")
		w.server.ServeHTTP(recorder, r)
		if got := strings.TrimSpace(recorder.Body.String()); recorder.Code != code || (json.Valid([]byte(body)) && got != body) {
			t.Errorf("%s %s: %d %s, want %d %s", method, path, recorder.Code, got, code, body)
		}
	}
	expect(http.MethodGet, sessionsPath, 401, "")
	w.steps([]step{{`PUT /api/permissions/%2F/u {"configure":"","write":"","read":""}`, 201, ""}})
	expect(http.MethodGet, retainedPath, 401, "")
	expect(http.MethodDelete, retainedPath+"/open%2Fa", 401, "")
	expect(http.MethodGet, sessionsPath+"?columns=client_id,user", 200, `[{"client_id":"mine"},{"client_id":"other"}]`)
	w.steps([]step{
		{`PUT /api/permissions/%2F/u {"configure":"mine","write":".*","read":".*"}`, 204, ""},
		{`PUT /api/topic-permissions/%2F/u {"exchange":"amq.topic","write":"^open\\.","read":"^open\\."}`, 201, ""},
	})
	expect(http.MethodGet, retainedPath+"?columns=topic", 200, `[{"topic":"open/a"}]`)
	expect(http.MethodGet, retainedPath+"/secret%2Fa", 401, "")
	expect(http.MethodDelete, retainedPath+"/secret%2Fa", 401, "")
	expect(http.MethodDelete, retainedPath+"/open%2Fa", 204, "")
	expect(http.MethodDelete, sessionsPath+"/other", 401, "")
	expect(http.MethodDelete, sessionsPath+"/mine", 204, "")
}

func TestRetainedListingIsChargedToTheMemoryBudget(t *testing.T) {
	// This is 1/50 of 100,000 messages on a 512 MiB node, where other uses hold 62 MiB of the 162 MiB budget.
	const messages, limit = 100_000 / 50, 100 << 20 / 50
	w, memory := newWorld(t), budget.New(limit)
	w.server.cfg.Core.Memory = memory
	w.rewire()
	for i := range messages {
		w.retain(fmt.Sprintf("devices/%04d/state", i), strings.Repeat("x", 200))
	}
	code, body := w.do("GET " + retainedPath + "?sort=topic&sort_reverse=true")
	var list []struct{ Topic string }
	err := json.Unmarshal([]byte(body), &list)
	if err != nil || len(list) != messages || list[0].Topic != "devices/1999/state" {
		t.Errorf("status %d with %d messages: %.200s: %v", code, len(list), body, err)
	}
	memory.SetLimit(limit / 2)
	w.steps([]step{
		{"GET " + retainedPath, 503, "select fewer topics with topic_filter"},
		{"GET " + retainedPath + "?topic_filter=devices/0007/%23", 200, "devices/0007/state"},
		{"GET " + retainedPath + "?topic_filter=none", 200, "[]"},
	})
	if held := memory.Status().Uses[budget.Replaying].Bytes; held != 0 {
		t.Errorf("%d bytes are still held", held)
	}
}

func TestRecoveryPlanNamesRetainedMessages(t *testing.T) {
	w := populatedWorld(t)
	state := memstore.New(nil)
	state.Level.Store(level.Fourth)
	w.server.cfg.MQTT.Store = state.Node("n1@0123")
	w.rewire()
	w.applyMQTT(mqttstate.MoveRetained{Group: 7})
	w.steps([]step{{"GET /api/warren/recovery", 200, `"stores_retained_messages":true`}})
}
