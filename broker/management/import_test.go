package management

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/management/internal/transfer"
	"github.com/warrenmq/warren/broker/management/spec"
)

// post imports a file and returns the status and the full report.
func (w *world) post(path, file string) (code int, report definitions.ImportReport) {
	w.t.Helper()
	r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(file))
	r.Header.Set("Prefer", "return=representation")
	got := httptest.NewRecorder()
	w.server.Operator().ServeHTTP(got, r)
	if err := json.Unmarshal(got.Body.Bytes(), &report); err != nil {
		w.t.Fatalf("%d %s: %v", got.Code, got.Body, err)
	}
	return got.Code, report
}

// wantNotes checks that the notes and the wanted substrings match one to one.
func wantNotes(t *testing.T, list string, notes []definitions.ImportNote, want ...string) {
	t.Helper()
	notes = slices.Clone(notes)
	for _, text := range want {
		n := slices.IndexFunc(notes, func(note definitions.ImportNote) bool { return strings.Contains(note.String(), text) })
		if n < 0 {
			t.Errorf("%s lacks: %s", list, text)
			continue
		}
		notes = slices.Delete(notes, n, n+1)
	}
	for _, note := range notes {
		t.Errorf("%s also has: %s", list, note)
	}
}

// withoutReported returns the file without the entries that the report lists as not imported.
func withoutReported(t *testing.T, file []byte, report definitions.ImportReport) []byte {
	t.Helper()
	f, _ := spec.ParseObject(file)
	for _, note := range slices.Concat(report.Failed, report.Skipped, report.Warnings) {
		if !slices.Contains(report.Warnings, note) || strings.Contains(note.Object, `queue "amq.gen-`) {
			f[note.Category].([]any)[note.Index] = nil
		}
	}
	for category, v := range f {
		if list, ok := v.([]any); ok {
			f[category] = slices.DeleteFunc(list, func(one any) bool {
				e := spec.ObjectOf(one)
				if arguments := spec.ObjectOf(e["arguments"]); category == "queues" && e != nil && arguments["x-queue-type"] == nil {
					arguments["x-queue-type"] = "classic" // plugins omit this argument, but an import adds it, as in RabbitMQ
				}
				return e == nil || (e.String("component") == spec.VHostLimitsComponent && len(spec.ObjectOf(e["value"])) == 0) // an empty set of limits equals no limits
			})
		}
	}
	b, err := json.Marshal(f)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// unexpected returns the notes that contain none of the given substrings.
func unexpected(notes []definitions.ImportNote, known ...string) []definitions.ImportNote {
	return slices.DeleteFunc(slices.Clone(notes), func(note definitions.ImportNote) bool {
		return slices.ContainsFunc(known, func(text string) bool { return strings.Contains(note.String(), text) })
	})
}

// The definitions-plugins-* files were exported from one RabbitMQ 4.2.5 node. The node had running federation links, shovels, sharding, a
// super stream, MQTT and STOMP subscribers, limits, unusual names and every argument type.
func TestEveryEntryOfARealExportIsImportedOrReported(t *testing.T) {
	file := read(t, "definitions-plugins-http-4.2.5.json")
	unsupported := []string{`invalid JMS selector`, `key "#.a.#.b.#"`}
	// The queues lax-timeout and lax-tag have invalid arguments, which RabbitMQ 4.2 ignores and the import repairs. It keeps
	// x-delayed-retry-min, which the export therefore marks.
	repaired := []byte(strings.NewReplacer(`"x-consumer-timeout":"60000"`, `"x-consumer-timeout":60000`, `"x-member-placement-tag":1,`, "",
		`"name":"lax-tag"`, `"name":"lax-tag","unchecked_arguments":true`).Replace(string(file)))
	w := newWorld(t)
	for range 2 {
		code, report := w.post("/api/definitions", string(file))
		if code != http.StatusBadRequest {
			t.Errorf("an incomplete import returns %d", code)
		}
		wantNotes(t, "failed", unexpected(report.Failed, unsupported...))
		wantNotes(t, "skipped", report.Skipped)
		_, exported := w.do("GET /api/definitions")
		sameDefinitions(t, withoutReported(t, repaired, report), []byte(exported), map[string][]string{"vhosts": {"limits"}, "queues": {"type"}})
	}
	for _, name := range []string{"app", "md5", "sha512"} {
		if u := w.users[name]; !u.CheckPassword(name) {
			t.Errorf("the password of %s does not match", name)
		}
	}

	ctl := newWorld(t)
	file = read(t, "definitions-plugins-rabbitmqctl-4.2.5.json")
	_, report := ctl.post("/api/definitions", string(file))
	wantNotes(t, "failed", unexpected(report.Failed, unsupported...), "export with the HTTP API", "export with the HTTP API")
	wantNotes(t, "skipped", unexpected(report.Skipped, "federation link"), `queue "exclusive"`, `queue "mqtt-subscription-cleanqos0"`)
	ctl.steps([]step{{`PUT /api/exchanges/%2F/hidden {"type":"fanout","durable":true,"internal":true}`, 201, ""}})
	ctl.post("/api/definitions/upstream", `{"exchanges":[{"name":"federation: federated -> varied:plugins:federated A","type":"x-federation-upstream","auto_delete":true,"internal":true,
		"arguments":{"x-downstream-name":"varied","x-downstream-vhost":"plugins","x-internal-purpose":"federation","x-max-hops":2}}]}`)
	ctl.post("/api/definitions", string(file))
	for _, world := range []*world{w, ctl} { // remove the known differences: rabbitmqctl omits internal_cluster_id, and exports {} as []
		for _, name := range []string{"internal_cluster_id", "empty-map"} {
			world.do("DELETE /api/global-parameters/" + name)
		}
	}
	_, want := w.do("GET /api/definitions")
	_, got := ctl.do("GET /api/definitions")
	sameDefinitions(t, []byte(want), []byte(got), nil)
}

func TestARealExportOfOneVHostIsImported(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{{`PUT /api/vhosts/%2F {"default_queue_type":"classic"}`, 204, ""}})
	file := read(t, "definitions-plugins-vhost-4.2.5.json")
	_, report := w.post("/api/definitions/%2F", string(file))
	wantNotes(t, "failed", report.Failed, `invalid JMS selector`) // the exported binding has no selector
	wantNotes(t, "warnings", report.Warnings, `policy "shards"`)
	_, got := w.do("GET /api/definitions/%2F")
	sameDefinitions(t, withoutReported(t, file, report), []byte(got), sinceThen)
}

// acceptedForms lists entry formats from various RabbitMQ versions, each with a request that verifies the import.
var acceptedForms = []struct{ file, get, want string }{
	{`"parameters":[{"vhost":"/","component":"vhost-limits","name":"limits","value":[]}]`, "vhost-limits", `[]`},
	{`"parameters":[{"vhost":"/","component":"vhost-limits","name":"limits","value":[["max-queues",5.0]]}]`, "vhost-limits", `{"max-queues":5}`},
	{`"vhosts":[{"name":"v","limits":[["max-connections",7]],"metadata":[]}]`, "vhost-limits/v", `{"max-connections":7}`},
	{`"vhosts":[{"name":"v","default_queue_type":"undefined","metadata":{"default_queue_type":"quorum"}}]`, "vhosts/v", `"default_queue_type":"quorum"`},
	{`"vhosts":[{"name":"v","description":null,"tags":null,"tracing":"undefined","metadata":{"default_queue_type":"rabbit_quorum_queue"}}]`, "vhosts/v", `"default_queue_type":"quorum"`},
	{`"vhosts":[{"name":"v","limits":null,"metadata":{"default_queue_type":""}}]`, "vhosts/v", `"default_queue_type":"classic"`},
	{`"users":[{"name":"u","password_hash":null,"hashing_algorithm":null,"tags":"a,b","limits":[]}]`, "users/u", `"tags":["a","b"]`},
	{`"users":[{"name":"u","password_hash":"","hashing_algorithm":"of_a_plugin","tags":[],"limits":[["max-channels",3]]}]`, "users/u", `{"max-channels":3}`},
	{`"rabbitmq_version":"3.5.7","users":[{"name":"u","password_hash":"AAAA AAAA","administrator":true}]`, "users/u", auth.MD5},
	{`"parameters":[{"vhost":"/","component":"policy","name":"p","value":{"pattern":"a","definition":{"ha-mode":"all"}}}]`, "policies/%2F/p", `"ha-mode":"all"`},
	{`"policies":[{"vhost":"/","name":"p","pattern":"a","priority":2.0,"definition":[["max-length",1]]}]`, "policies/%2F/p", `{"max-length":1},"priority":2`},
	{`"parameters":[{"vhost":"/","component":"operator_policy","name":"p","value":[["pattern","a"],["definition",[["expires",9]]]]}]`, "operator-policies/%2F/p", `{"expires":9}`},
	{`"parameters":[{"vhost":"/","component":"federation-upstream","name":"f","value":[["uri","amqp://"]]}]`, "parameters", `{"uri":"amqp://"}`},
	{`"parameters":[{"vhost":"/","component":"federation","name":"local-nodename","value":"n"}]`, "parameters", `"value":"n"`},
	{`"policies":null,"bindings":{},"queues":[{"vhost":"/","name":"q","durable":"true","arguments":{"void":null}}]`, "queues/%2F/q", `{"void":null}`},
	{`"queues":[{"vhost":"/","name":"q","arguments":{"x-queue-type":"rabbit_quorum_queue"}}]`, "queues/%2F/q?columns=type", `quorum`},
	{`"vhosts":[{"name":"v","default_queue_type":"quorum"}],"queues":[{"vhost":"v","name":"q","type":"classic","arguments":[]}]`, "queues/v/q?columns=type", `classic`},
	{`"vhosts":[{"name":"v","limits":{"max-queues":1}}],"queues":[{"vhost":"v","name":"a"},{"vhost":"v","name":"b"}]`, "queues/v?columns=name", `[{"name":"a"},{"name":"b"}]`},
	{`"queues":[{"vhost":"/","name":"q"},{"vhost":"/","name":"q"}]`, "queues?columns=name", `[{"name":"q"}]`},
}

func TestImportAcceptsFormatsOfOtherRabbitMQVersions(t *testing.T) {
	for _, c := range acceptedForms {
		newWorld(t).steps([]step{{"POST /api/definitions {" + c.file + "}", 204, ""}, {"GET /api/" + c.get, 200, c.want}})
	}
}

func TestImportKeepsOnlyOneEntryWhenAnObjectIsDefinedTwice(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{`POST /api/definitions {"queues":[{"vhost":"/","name":"a","durable":false},{"vhost":"/","name":"a"},
			{"vhost":"/","name":"b","auto_delete":true},{"vhost":"/","name":"b"}],
			"users":[{"name":"u","tags":"administrator"},{"name":"u","tags":"monitoring"}]}`, 200, `queues[1] is used and queues[0] is not`},
		{"GET /api/queues?columns=durable,auto_delete", 200, `[{"auto_delete":false,"durable":true},{"auto_delete":true,"durable":true}]`},
		{"GET /api/users/u", 200, `"tags":["monitoring"]`},
	})
	_, report := w.post("/api/definitions", `{"queues":[{"vhost":"/","name":"a","durable":false}]}`)
	wantNotes(t, "warnings", report.Warnings, `queue "a" in vhost "/": it already exists with different properties`)
}

func TestImportContinuesAfterAnInvalidEntry(t *testing.T) {
	w := newWorld(t)
	code, report := w.post("/api/definitions", `{"vhosts":[{"name":"bad","default_queue_type":"x"},{"name":"v"}],"global_parameters":7,
		"exchanges":[{"vhost":"v","name":"bad","type":"x"},{"vhost":"v","name":"x","type":"topic"}],
		"policies":[{"vhost":"v","name":"bad","pattern":"","definition":{"x":1}},{"vhost":"v","name":"p","pattern":"","definition":{"expires":9}}],
		"queues":[null,{"vhost":"bad","name":"q"},{"vhost":"v","name":"bad","arguments":{"x-expires":0}},{"vhost":"v","name":"q"}],
		"bindings":[{"vhost":"v","source":"x","destination":"bad","destination_type":"queue"},{"vhost":"v","source":"x","destination":"q","destination_type":"q"},
			{"vhost":"v","source":"x","destination":"q","destination_type":"queue"}]}`)
	if code != http.StatusBadRequest {
		t.Errorf("an incomplete import returns %d", code)
	}
	wantNotes(t, "failed", report.Failed, `vhost "bad": x is not`, "global_parameters should be a list", `exchange "bad" in vhost "v"`, `policy "bad" in vhost "v"`,
		"queues[0]: the entry must be a JSON object", "its virtual host was not imported", `queue "bad" in vhost "v": invalid arg`, `queue "bad" was not imported`, "destination_type should be")
	w.steps([]step{{"GET /api/policies/v/p", 200, "expires"}, {"GET /api/exchanges/v/x/bindings/source?columns=destination", 200, `[{"destination":"q"}]`}})
}

func TestImportSkipsPermissionsIfTheirUserOrVHostHasInvalidSettings(t *testing.T) {
	const rules = `"configure":".*","write":".*","read":".*"`
	const user, vhost = `"users":[{"name":"u","tags":""}]`, `"vhosts":[{"name":"v"}]`
	for name, c := range map[string][]string{
		"unknown hash":    {vhost, `"users":[{"name":"u","tags":"administrator","password_hash":"AAAA","hashing_algorithm":"of_a_plugin"}]`},
		"plain password":  {vhost, `"users":[{"name":"u","tags":"administrator","password_hash":"secret!"}]`},
		"user limit":      {vhost, `"users":[{"name":"u","tags":"administrator","limits":{"max-connections":"two"}}]`},
		"vhost limit":     {user, `"vhosts":[{"name":"v","limits":{"max-connections":"two"}}]`},
		"limit parameter": {user, vhost, `"parameters":[{"vhost":"v","component":"vhost-limits","name":"limits","value":{"max-bytes":1}}]`},
		"operator policy": {user, vhost, `"parameters":[{"vhost":"v","component":"operator_policy","name":"p","value":{"pattern":"(","definition":{"expires":1}}}]`},
		"topic":           {user, vhost, `"topic_permissions":[{"user":"u","vhost":"v","exchange":"x","write":"(","read":""}]`},
		"limits, no list": {user, vhost, `"parameters":"vhost-limits"`},
		"topic, no vhost": {user, vhost, `"topic_permissions":[{"user":"u","exchange":"x","write":"","read":""}]`},
		"topics, no list": {`"users":[{"name":"u","tags":""},{"name":"inline","tags":"","permissions":{"v":{` + rules + `}}}]`, vhost, `"topic_permissions":{"user":"u"}`},
	} {
		w := newWorld(t)
		w.steps([]step{
			{`PUT /api/users/u {"password":"before","tags":""}`, 201, ""},
			{`POST /api/definitions {"permissions":[{"user":"u","vhost":"v",` + rules + `}],` + strings.Join(c, ",") + "}", 400, `permissions of user \"u\" in vhost \"v\"`},
		})
		file := []byte("{" + strings.Join(c, ",") + "}")
		if e, _ := errors.AsType[*definitions.ImportError](w.server.ImportFrom(t.Context(), name, file, false)); e == nil || e.LostRestriction != (c[0] != vhost) {
			t.Errorf("%s: got %#v", name, e)
		}
		if len(w.permissions) > 0 || len(w.users["u"].Tags) > 0 || strings.Contains(w.log.String(), "secret") {
			t.Errorf("%s: permissions %v, user %v, log:\n%s", name, w.permissions, w.users["u"], &w.log)
		}
	}
}

func inUTF16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func TestImportAcceptsWindowsTextEncodings(t *testing.T) {
	const file = "{\r\n\"queues\":[{\"vhost\":\"/\",\"name\":\"é🐇\"}]}\r\n"
	for _, text := range []string{file, "\ufeff" + file} {
		for _, encoded := range []string{text, inUTF16(binary.LittleEndian, text), inUTF16(binary.BigEndian, text)} {
			newWorld(t).steps([]step{{"POST /api/definitions " + encoded, 204, ""}, {"GET /api/queues?columns=name", 200, `[{"name":"é🐇"}]`}})
		}
	}
}

func TestBrokenJSONIsReportedWithItsPosition(t *testing.T) {
	for file, want := range map[string]string{
		"{\n  \"queues\": [1,]\n}":                    "line 2, column 16: invalid character ']'",
		"{\r\n\"é\": 1 \"b\": 2}":                     "line 2, column 8: invalid character",
		"\ufeff{\"queues\": [\n":                      "line 1, column 13: unexpected end of the file",
		"{}\n}":                                       "line 2, column 1: invalid character '}'",
		"{\"a\":\n\"caf\xe9\"}":                       "line 2, column 5: byte 0xE9 is not valid UTF-8",
		inUTF16(binary.LittleEndian, "\ufeff{\n// a"): "line 2, column 1: invalid character '/'",
		"[]": "must contain one JSON object",
	} {
		newWorld(t).steps([]step{{"POST /api/definitions " + file, 400, want}})
	}
}

func TestImportWarningHeadersAreBounded(t *testing.T) {
	w := newWorld(t)
	var shovels []string
	for n := range 100 {
		shovels = append(shovels, fmt.Sprintf(`{"vhost":"/","component":"shovel","name":"s%d","value":%s}`, n, shovelValue(`"src-exchange-key":"k"`)))
	}
	warnings := w.warnings(`POST /api/definitions {"parameters":[` + strings.Join(shovels, ",") + `]}`)
	if len(warnings) > 2*transfer.MaxWarningBytes || !strings.Contains(warnings, "more warning(s) are in the node's log") {
		t.Errorf("the Warning headers are:\n%s", warnings)
	}
}

func TestCommandLineImportMayExceedTheHTTPBodyLimit(t *testing.T) {
	w := newWorld(t)
	w.server.cfg.MaxBodyBytes = 10
	w.rewire()
	w.steps([]step{{`POST /api/definitions {"vhosts":[{"name":"v"}]}`, 204, ""}, {`PUT /api/vhosts/v {"description":"long"}`, 400, "size limit"}})
}

// FuzzDefinitions checks four properties. Every syntax error has a position. No entry aborts an import. A repeated import changes nothing.
// The resulting state survives an export/import round trip.
func FuzzDefinitions(f *testing.F) {
	f.Add([]byte(`{"users":[{"name":"u","tags":"a","password_hash":"AQIDBAUG"}],"vhosts":[{"name":"v","metadata":{}}],"bindings":[{}]}`))
	f.Add([]byte(`{"parameters":[{"vhost":"/","component":"vhost-limits","name":"limits","value":{"max-queues":-1}}]}`))
	f.Add([]byte(`{"rabbitmq_version":"4.2.5","vhosts":[{"name":"/","limits":[]}],"global_parameters":[{"name":"g","value":[["a",1]]}],
		"exchanges":[{"vhost":"/","name":"x","type":"x-delayed-message","arguments":{"x-delayed-type":"topic"}}],"queues":[{"vhost":"/","name":"q"}],
		"bindings":[{"vhost":"/","source":"x","destination":"q","destination_type":"queue","routing_key":"#","arguments":{"a":[1.5]}}]}`))
	f.Add([]byte(`{"users":[{"name":"u","tags":[],"password":"p"}],"permissions":[{"user":"u","vhost":"/","configure":"","write":"a","read":".*"}],
		"topic_permissions":[{"user":"u","vhost":"/","exchange":"x","write":"","read":"^a"}]}`))
	f.Add([]byte(`{"users":[{"name":"u","tags":" ","password":""}],"global_parameters":[{"name":"g","value":[-0.0,1e999,1e21]}]}`))
	f.Add([]byte(inUTF16(binary.LittleEndian, "\ufeff"+`{"vhosts":[{"name":"é"}]}`)))
	for _, c := range acceptedForms {
		f.Add([]byte("{" + c.file + "}"))
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		w := newWorld(t)
		take := func(w *world, file []byte) error {
			return w.server.ImportFrom(t.Context(), "fuzz", file, false)
		}
		switch err := take(w, file).(type) {
		case nil, *definitions.ImportError:
		case spec.InvalidError:
			if text := string(err); !strings.Contains(text, ": line ") && !strings.Contains(text, "one JSON object") {
				t.Fatalf("the file is refused without a position: %v", err)
			}
			return
		default:
			t.Fatalf("the import stopped: %v", err)
		}
		state := exportedEntries(t, w)
		if _ = take(w, file); !maps.Equal(state, exportedEntries(t, w)) { // ignore the error, which was checked on the first import; only the resulting state matters
			t.Fatalf("a second import changed\n%v\nto\n%v", state, exportedEntries(t, w))
		}
		_, own := w.do("GET /api/definitions")
		other := newWorld(t)
		if err := take(other, []byte(own)); err != nil {
			t.Fatalf("Warren refuses its own export: %v\n%s", err, own)
		}
		if copied := exportedEntries(t, other); !maps.Equal(state, copied) {
			t.Fatalf("an export and an import changed\n%v\nto\n%v", state, copied)
		}
	})
}

// exportedEntries returns the entries of an export as a set.
func exportedEntries(t *testing.T, w *world) map[string]bool {
	_, text := w.do("GET /api/definitions")
	f, reason := spec.ParseObject([]byte(text))
	if reason != "" {
		t.Fatal(reason, text)
	}
	all := make(map[string]bool)
	for category, v := range f {
		list, _ := v.([]any)
		for _, one := range list {
			if e := spec.ObjectOf(one); category == "queues" && e["type"] == "classic" {
				delete(spec.ObjectOf(e["arguments"]), "x-queue-type") // an import adds this argument if it is missing
			}
			all[fmt.Sprint(category, one)] = true
		}
	}
	return all
}
