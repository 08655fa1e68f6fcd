package management

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/testtier"
)

// sinceThen lists, by category, the fields added to RabbitMQ's exports since 3.10. onlyBefore lists the fields that RabbitMQ 4.3 no longer
// exports, but that Warren still writes for older RabbitMQ versions.
var (
	sinceThen  = map[string][]string{"vhosts": {"description", "tags", "metadata", "limits"}, "queues": {"type"}}
	onlyBefore = map[string][]string{"vhosts": {"description", "tags"}, "exchanges": {"internal"}}
)

// byIdentity indexes the entries of a category by their identifying fields. The last argument lists fields to drop.
func byIdentity(t *testing.T, category string, list any, without []string) map[string]any {
	t.Helper()
	things := make(map[string]any)
	items, _ := list.([]any)
	for _, one := range items {
		m := one.(map[string]any)
		for _, member := range without {
			delete(m, member)
		}
		id, err := json.Marshal([]any{m["vhost"], m["component"], m["name"], m["user"], m["source"], m["destination"], m["routing_key"], m["exchange"], m["arguments"]})
		if err != nil || things[string(id)] != nil {
			t.Fatalf("%s: %s twice, or %v", category, id, err)
		}
		things[string(id)] = m
	}
	return things
}

func sameDefinitions(t *testing.T, want, got []byte, without map[string][]string) {
	t.Helper()
	var a, b map[string]any
	if err := json.Unmarshal(want, &a); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(got, &b); err != nil {
		t.Fatalf("%s: %v", got, err)
	}
	for category, list := range a {
		if _, is := list.([]any); !is {
			continue
		}
		x, y := byIdentity(t, category, list, without[category]), byIdentity(t, category, b[category], without[category])
		for id, thing := range x {
			if !reflect.DeepEqual(thing, y[id]) {
				t.Errorf("%s: went in as %v\ncame out as %v", category, thing, y[id])
			}
			delete(y, id)
		}
		for id, thing := range y {
			t.Errorf("%s: exported but not imported: %s %v", category, id, thing)
		}
	}
}

func read(t *testing.T, name string) []byte {
	t.Helper()
	b, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestRabbitMQ3DefinitionsRoundTrip(t *testing.T) {
	w := newWorld(t)
	file := read(t, "definitions-3.10.8.json")
	for range 2 { // the second import must change nothing
		if code, body := w.do("POST /api/definitions " + string(file)); code != http.StatusNoContent {
			t.Fatalf("import: %d %s", code, body)
		}
		code, body := w.do("GET /api/definitions")
		if code != http.StatusOK {
			t.Fatalf("export: %d %s", code, body)
		}
		sameDefinitions(t, file, []byte(body), sinceThen)
	}
	before := w.top.AppendSnapshot(nil)
	_, own := w.do("GET /api/definitions")
	if code, body := w.do("POST /api/definitions " + own); code != http.StatusNoContent {
		t.Fatalf("import of Warren's own: %d %s", code, body)
	}
	if !bytes.Equal(before, w.top.AppendSnapshot(nil)) {
		t.Error("Warren's own definitions change something")
	}
	if log := w.log.String(); !strings.Contains(log, "what=definitions.import") || !strings.Contains(log, "policy=mirrored") {
		t.Errorf("neither an audit nor a warning of mirrored queues: %s", log)
	}
}

// The file is synthetic. It has every field that rabbit_definitions.erl writes in 4.3.
func TestSyntheticRabbitMQ4DefinitionsRoundTrip(t *testing.T) {
	w := newWorld(t)
	file := read(t, "definitions-4.3.json")
	for range 2 {
		if code, body := w.do("POST /api/definitions " + string(file)); code != http.StatusNoContent {
			t.Fatalf("import: %d %s", code, body)
		}
		_, body := w.do("GET /api/definitions")
		sameDefinitions(t, file, []byte(body), onlyBefore)
	}
	if u := w.users["app"]; !u.CheckPassword("secret") {
		t.Error("a password with an SHA-512 hash is not taken")
	}
	w.steps([]step{
		{"DELETE /api/vhosts/prod%2Forders", 412, "protected from deletion"},
		{"GET /api/overview?columns=cluster_tags,cluster_name", 200, `{"cluster_name":"orders","cluster_tags":{"environment":"production","region":"eu-central-1"}}`},
	})
}

// Both files come from the same RabbitMQ 4.2.5 node, which had objects of every kind. One file is an HTTP API export. The other is a
// rabbitmqctl export, in which maps are lists of pairs.
func TestRealRabbitMQ4DefinitionsRoundTrip(t *testing.T) {
	file, ctls := read(t, "definitions-4.2.5.json"), read(t, "definitions-rabbitmqctl-4.2.5.json")
	w := newWorld(t)
	for range 2 {
		w.steps([]step{{"POST /api/definitions " + string(file), 204, ""}})
		_, body := w.do("GET /api/definitions")
		sameDefinitions(t, file, []byte(body), sinceThen)
	}
	w = newWorld(t)
	w.steps([]step{
		// rabbitmqctl omits internal exchanges but exports their bindings, so the import fails, as it does in RabbitMQ.
		{"POST /api/definitions " + string(ctls), 400, "no exchange 'dead'"},
		{`PUT /api/exchanges/prod%2Forders/dead {"type":"fanout","durable":true,"internal":true}`, 201, ""},
		{"POST /api/definitions " + string(ctls), 204, ""},
		{"GET /api/overview?columns=cluster_tags", 200, `{"cluster_tags":{"environment":"production","region":"eu-central-1"}}`},
		{`PUT /api/global-parameters/internal_cluster_id {"value":"another"}`, 204, ""}, // set by hand, because rabbitmqctl does not export this parameter
	})
	_, body := w.do("GET /api/definitions")
	without := maps.Clone(sinceThen)
	without["global_parameters"] = []string{"value"}
	sameDefinitions(t, file, []byte(body), without)
}

func TestExportedVHostCanBeImportedIntoAnotherVHost(t *testing.T) {
	w := newWorld(t)
	file, later := read(t, "definitions-vhost-3.10.8.json"), read(t, "definitions-vhost-4.2.5.json")
	w.steps([]step{
		{"PUT /api/vhosts/new", 201, ""},
		{"POST /api/definitions/new " + string(file), 204, ""},
		{"POST /api/definitions/none " + string(file), 404, "vhost_not_found"},
		{"POST /api/definitions " + string(file), 400, `Please create virtual host \"rabbit/hole\"`},
		{`POST /api/definitions {"queues":[{"name":"q"}]}`, 400, "names no virtual host"},
		{"GET /api/definitions/none", 400, "vhost_not_found"},
		{"PUT /api/vhosts/newer", 201, ""},
		{"POST /api/definitions/newer " + string(later), 204, ""},
		{"GET /api/definitions/newer", 200, `"explanation":"Definitions of virtual host 'newer'","description":"","metadata":{"description":"","tags":[]},"limits":{"max-connections":500,"max-queues":1000}`},
	})
	_, got := w.do("GET /api/definitions/new")
	sameDefinitions(t, file, []byte(got), map[string][]string{"queues": {"type"}, "parameters": {"vhost"}, "policies": {"vhost"}}) // 4.2 no longer exports these fields
	_, got = w.do("GET /api/definitions/newer")
	sameDefinitions(t, later, []byte(got), sinceThen)
}

// If a file exceeds the queue limit, none of its queues is imported. The limit may come from the file itself.
func TestImportRespectsTheQueueLimit(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{"PUT /api/vhost-limits/%2F/max-queues " + `{"value":2}`, 204, ""},
		{`PUT /api/queues/%2F/a {}`, 201, ""},
		{`POST /api/definitions {"queues":[{"vhost":"/","name":"a"},{"vhost":"/","name":"b"},{"vhost":"/","name":"c"}]}`, 400, "Adding 2 queue(s)"},
		{"GET /api/queues?columns=name", 200, `[{"name":"a"}]`},
		{`POST /api/definitions {"queues":[{"vhost":"/","name":"a"},{"vhost":"/","name":"b"}]}`, 204, ""},
		{`POST /api/definitions {"parameters":[{"vhost":"/","component":"vhost-limits","name":"limits","value":{"max-queues":3}}],"queues":[{"vhost":"/","name":"c"}]}`, 204, ""},
	})
}

func TestOldDefinitionsDefaultToMD5Hashes(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{`POST /api/definitions {"rabbit_version":"3.5.7","users":[{"name":"old","password_hash":"AAAA","tags":""}]}`, 204, ""},
		{`POST /api/definitions {"rabbit_version":"3.10.8","users":[{"name":"new","password_hash":"AAAA","tags":""}]}`, 204, ""},
	})
	if a, b := w.users["old"].HashingAlgorithm, w.users["new"].HashingAlgorithm; a != auth.MD5 || b == auth.MD5 {
		t.Errorf("hashed with %q and %q", a, b)
	}
}

func TestInvalidDefinitionsAreRefused(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{"POST /api/definitions {", 400, "failed_to_parse_json"},
		{`POST /api/definitions {"queues":1}`, 400, "queues should be a list"},
		{`POST /api/definitions {"queues":[1]}`, 400, "queues[0]: the entry must be a JSON object"},
		{`POST /api/definitions {"queues":[{"vhost":"v","name":"q"}]}`, 400, `Please create virtual host \"v\" prior to importing definitions.`},
		{`POST /api/definitions {"queues":[{"vhost":"/","name":"q","durable":3}]}`, 400, "not_boolean"},
		{`POST /api/definitions {"bindings":[{"vhost":"/","source":"amq.topic","destination":"q","destination_type":"queue"}]}`, 400, "no queue 'q' in vhost '/'"},
		{`POST /api/definitions {"parameters":[{"vhost":"/","component":"x","name":"q","value":{}}]}`, 400, "component x not found"},
		{`POST /api/definitions {"policies":[{"vhost":"/","name":"q","pattern":"(","definition":{"max-length":1}}]}`, 400, "Validation failed"},
		{`POST /api/definitions {"vhosts":[{"name":"v","limits":[],"tags":"","metadata":{"default_queue_type":"undefined"}}],"queues":[{"vhost":"v","name":"amq.gen-1"}]}`, 204, ""},
	})
	if w.top.VHost("v") == nil || len(w.top.Queues("v")) != 0 {
		t.Error("a vhost as the command line exports it was not made, or a server-named queue was")
	}
}

// Queues and exchanges are durable by default, as in RabbitMQ. An object with a reserved name is skipped, along with its bindings.
func TestImportUsesDefaultsForOmittedFields(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{`POST /api/definitions {"queues":[{"vhost":"/","name":"q"},{"vhost":"/","name":"brief","durable":false},{"vhost":"/","name":"amq.gen-1"}],"bindings":[
			{"vhost":"/","source":"amq.topic","destination":"amq.gen-1","destination_type":"queue"},
			{"vhost":"/","source":"amq.topic","destination":"q","destination_type":"queue","routing_key":"kept"}]}`, 204, ""},
		{`POST /api/definitions {"exchanges":[{"vhost":"/","name":"x","type":"topic"},{"vhost":"/","name":"brief","type":"topic","durable":false}]}`, 204, ""},
		{"GET /api/exchanges/%2F/x?columns=durable", 200, `{"durable":true}`},
		{"GET /api/exchanges/%2F/brief?columns=durable", 200, `{"durable":false}`},
		{"GET /api/queues/%2F/q?columns=durable", 200, `{"durable":true}`},
		{"GET /api/queues/%2F/brief?columns=durable", 200, `{"durable":false}`},
		{"GET /api/queues/%2F/q/bindings?columns=routing_key", 200, `[{"routing_key":"q"},{"routing_key":"kept"}]`},
	})
	if log := w.log.String(); !strings.Contains(log, "its queue is server-named") {
		t.Errorf("the binding is not mentioned: %s", log)
	}
}

func TestInvalidPermissionPatternsAreNotImported(t *testing.T) {
	w := newWorld(t)
	file := func(permissions string) string {
		return `POST /api/definitions {"users":[{"name":"u","password_hash":"","tags":""}],"vhosts":[{"name":"v"}],` + permissions + `}`
	}
	w.steps([]step{
		{file(`"permissions":[{"user":"u","vhost":"v","configure":"","write":"(","read":""}]`), 400, `permissions of user \"u\" in vhost \"v\": {invalid_regexp,<<\"(\">>,`},
		{file(`"topic_permissions":[{"user":"u","vhost":"v","exchange":"x","write":"","read":"("}]`), 400, `topic permissions of user \"u\" for exchange \"x\" in vhost \"v\": {invalid_regexp,`},
	})
	if _, made := w.User("u"); !made || w.top.VHost("v") == nil || len(w.permissions)+len(w.topics) > 0 {
		t.Errorf("want the user and the vhost without permissions, have %v, %v, %v", w.users, w.permissions, w.topics)
	}
	w.steps([]step{
		{file(`"permissions":[{"user":"u","vhost":"v","configure":"^(?!amq\\.).*","write":"","read":""}]`), 204, ""},
		{"GET /api/permissions/v/u?columns=configure", 200, `^(?!amq\\.).*`},
	})
}

func TestImportAcceptsMultipartForms(t *testing.T) {
	w := newWorld(t)
	var form bytes.Buffer
	parts := multipart.NewWriter(&form)
	for name, content := range map[string]string{"file": `{"vhosts":[{"name":"v"}]}`, "redirect": "../#/import-succeeded"} {
		if err := parts.WriteField(name, content); err != nil {
			t.Fatal(err)
		}
	}
	if err := parts.Close(); err != nil {
		t.Fatal(err)
	}
	r := httptest.NewRequest(http.MethodPost, "/api/definitions", &form)
	r.Header.Set("Content-Type", parts.FormDataContentType())
	got := httptest.NewRecorder()
	w.server.Operator().ServeHTTP(got, r)
	if got.Code != http.StatusSeeOther || got.Header().Get("Location") != "../#/import-succeeded" || w.top.VHost("v") == nil {
		t.Errorf("%d %v %s", got.Code, got.Header(), got.Body)
	}
}

func TestManyQueuesAreImportedAtOnce(t *testing.T) {
	w := newWorld(t)
	n := testtier.Size(4000, 20_000)
	var file strings.Builder
	file.WriteString(`{"queues":[`)
	for i := range n {
		fmt.Fprintf(&file, `{"vhost":"/","name":"q%d","durable":true,"arguments":{}},`, i)
	}
	if code, body := w.do("POST /api/definitions " + strings.TrimSuffix(file.String(), ",") + "]}"); code != http.StatusNoContent {
		t.Fatal(code, body)
	}
	w.View(func(top *topology.Topology) {
		if have := len(top.Queues("/")); have != n {
			t.Errorf("%d queues, want %d", have, n)
		}
	})
}

// RabbitMQ exports the bindings of its log exchange, but not the exchange itself.
func TestImportedBindingCreatesTheLogExchange(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{`POST /api/definitions {"queues":[{"vhost":"/","name":"lines","durable":true,"arguments":{}}],
			"bindings":[{"vhost":"/","source":"amq.rabbitmq.log","destination":"lines","destination_type":"queue","routing_key":"error","arguments":{}}]}`, 204, ""},
		{"GET /api/exchanges/%2F/amq.rabbitmq.log/bindings/source?columns=destination", 200, `[{"destination":"lines"}]`},
		{`PUT /api/exchanges/%2F/amq.rabbitmq.log {"type":"topic","durable":true,"internal":true}`, 204, ""},
	})
}

// When a node starts with a changed definitions file, it adds the new entries but does not revert changed passwords.
func TestStartupImportKeepsExistingObjects(t *testing.T) {
	w := newWorld(t)
	file := func(length int, more string) []byte {
		return fmt.Appendf(nil, `{"users":[{"name":"u","password":"old","tags":"administrator","limits":{"max-channels":1}}%s],"vhosts":[{"name":"v","description":"old"}],
			"permissions":[{"user":"u","vhost":"v","configure":".*","write":".*","read":".*"}],
			"topic_permissions":[{"user":"u","vhost":"v","exchange":"x","write":".*","read":".*"}],
			"global_parameters":[{"name":"g","value":"old"}],
			"parameters":[{"vhost":"v","component":"operator_policy","name":"o","value":{"pattern":"","definition":{"max-length":%[2]d}}},
				{"vhost":"v","component":"vhost-limits","name":"limits","value":{"max-queues":%[2]d}}],
			"policies":[{"vhost":"v","name":"p","pattern":"","definition":{"max-length":%[2]d}}]}`, more, length)
	}
	take := func(file []byte, adds bool) {
		t.Helper()
		if err := w.server.ImportFrom(t.Context(), "file", file, adds); err != nil {
			t.Fatal(err)
		}
	}
	w.steps([]step{{`PUT /api/users/u {"password":"before","tags":""}`, 201, ""}})
	take(file(1, ""), false)
	if u := w.users["u"]; !u.CheckPassword("old") {
		t.Error("the first import does not say what the user is")
	}
	w.steps([]step{
		{`PUT /api/users/u {"password":"new","tags":""}`, 204, ""},
		{`DELETE /api/user-limits/u/max-channels`, 204, ""},
		{`PUT /api/vhosts/v {"description":"new"}`, 204, ""},
		{`PUT /api/permissions/v/u {"configure":"","write":"","read":""}`, 204, ""},
		{`PUT /api/topic-permissions/v/u {"exchange":"x","write":"","read":""}`, 204, ""},
		{`PUT /api/global-parameters/g {"value":"new"}`, 204, ""},
	})
	take(file(2, `,{"name":"second","password":"s","tags":""}`), true)
	if u := w.users["u"]; !u.CheckPassword("new") || len(u.Tags) > 0 {
		t.Errorf("the user is unchanged: %+v", u)
	}
	w.steps([]step{
		{"GET /api/users/second", 200, `"name":"second"`},
		{"GET /api/user-limits/u", 200, `[]`},
		{"GET /api/vhosts/v?columns=description", 200, `{"description":"new"}`},
		{"GET /api/permissions/v/u", 200, `"write":""`},
		{"GET /api/topic-permissions/v/u", 200, `"write":""`},
		{"GET /api/global-parameters/g", 200, `"new"`},
		{"GET /api/policies/v/p", 200, `{"max-length":1}`},
		{"GET /api/operator-policies/v/o", 200, `{"max-length":1}`},
		{"GET /api/vhost-limits/v", 200, `{"max-queues":1}`},
	})
	if log := w.log.String(); !strings.Contains(log, "unchanged=8 left_as_they_are=8") {
		t.Errorf("the audit does not say what was left: %s", log)
	}
}

// An import audits each change separately. A summary with counts would hide which permissions changed.
func TestEachImportedChangeIsAuditedSeparately(t *testing.T) {
	w := newWorld(t)
	const file = `POST /api/definitions {"users":[{"name":"u","password":"secret","tags":"administrator","limits":{"max-channels":1}}],"vhosts":[{"name":"v"}],
		"permissions":[{"user":"u","vhost":"v","configure":"","write":".*","read":""}],"topic_permissions":[{"user":"u","vhost":"v","exchange":"x","write":"","read":""}],
		"global_parameters":[{"name":"g","value":"secret"}],"policies":[{"vhost":"v","name":"p","pattern":"^q","definition":{"max-length":1}}],
		"parameters":[{"vhost":"v","component":"operator_policy","name":"o","value":{"pattern":"","definition":{"max-length":1}}},
			{"vhost":"v","component":"vhost-limits","name":"limits","value":{"max-queues":1}},{"vhost":"v","component":"shovel","name":"s","value":{"src-uri":"amqp://u:secret@h","src-queue":"a","dest-uri":"amqp://"}}]}`
	lines := []string{
		"what=user.created user=u tags=administrator", "what=user.limits.set user=u", "what=vhost.created vhost=v", "what=permission.created user=u vhost=v configure=\"\" write=.*",
		"what=topic.permission.created user=u vhost=v exchange=x", "what=parameter.set component=global name=g", "what=policy.set vhost=v name=p pattern=^q",
		"what=operator.policy.set vhost=v name=o", "what=vhost.limits.set vhost=v", "what=parameter.set vhost=v component=shovel name=s",
	}
	for range 2 { // the second import must change nothing
		if code, body := w.do(file); code != http.StatusNoContent {
			t.Fatal(code, body)
		}
	}
	log := w.log.String()
	for _, line := range lines {
		if n := strings.Count(log, line); n != 1 {
			t.Errorf("%d lines with %s, want one", n, line)
		}
	}
	if strings.Contains(log, "secret") {
		t.Errorf("the audit has a secret:\n%s", log)
	}

}

func TestLargeImportIsSearchableInTheAuditLog(t *testing.T) {
	w := newWorld(t)
	n := testtier.Size(2*auditlog.MaxEvents, 20_000)
	list := func(format string) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, ","+format, i)
		}
		return "[" + b.String()[1:] + "]"
	}
	w.steps([]step{
		{`PUT /api/users/before {"password":"secret","tags":""}`, 201, ""},
		{`POST /api/definitions {"exchanges":[{"vhost":"/","name":"x","type":"topic","durable":true,"arguments":{}}],
			"queues":` + list(`{"vhost":"/","name":"q%d-","durable":true,"arguments":{}}`) + `,
			"bindings":` + list(`{"vhost":"/","source":"x","destination":"q%[1]d-","destination_type":"queue","routing_key":"k%[1]d-","arguments":{}}`) + `}`, 204, ""},
		{"PUT /api/vhosts/after", 201, ""},
	})
	log, lines := w.log.String(), bytes.Count(w.log.Bytes(), []byte("msg=audit"))
	if want := 1 + 1 + 2*n + 1 + 1; lines != want { // one line each: user, exchange, n queues, n bindings, import, vhost
		t.Errorf("%d lines in the log, want %d", lines, want)
	}
	found := func(text string) (lines []auditlog.AuditLine) {
		t.Helper()
		code, body := w.do("GET /api/warren/audit?text=" + text)
		if err := json.Unmarshal([]byte(body), &lines); err != nil || code != http.StatusOK {
			t.Fatal(code, err)
		}
		return lines
	}
	for _, one := range []struct{ text, what string }{
		{"exchange=x", "exchange.created"}, {"queue=q0-", "queue.created"}, {fmt.Sprintf("queue=q%d-", n-1), "queue.created"}, {"routing_key=k777-", "binding.created"},
		{"user=before", "user.created"}, {"vhost=after", "vhost.created"},
	} {
		got := found(one.text)
		if len(got) != 1 || got[0].What != one.what || got[0].Who != "local" || len(got[0].Changes) > 1 {
			t.Errorf("%s: %+v", one.text, got)
		}
		if strings.Count(log, one.text+" ")+strings.Count(log, one.text+"\n") != 1 {
			t.Errorf("%s: no line in the log, or several", one.text)
		}
	}
}

func TestStoredChangeIsAuditedEvenIfTheRequestFails(t *testing.T) {
	w := newWorld(t)
	w.unready = leader.ErrUnavailable
	w.steps([]step{
		{`PUT /api/queues/%2F/one {"durable":true}`, 503, "unavailable"},
		{`PUT /api/vhosts/v`, 503, "unavailable"},
		{`POST /api/definitions {"vhosts":[{"name":"w"}]}`, 503, "unavailable"},
		{`POST /api/definitions {"queues":[{"vhost":"/","name":"two","durable":true}]}`, 503, "unavailable"},
	})
	for _, line := range []string{"queue.created vhost=/ queue=one", "queue.created vhost=/ queue=two", "vhost.created vhost=v", "vhost.created vhost=w"} {
		if !strings.Contains(w.log.String(), "what="+line) {
			t.Errorf("no line with %s", line)
		}
	}
}
