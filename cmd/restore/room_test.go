package restore

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/internal/standby"
)

// fullNode serves the reads of a dry run. Each of its queues has 5 messages of 10 bytes.
type fullNode struct {
	answers map[string]string // by the start of the path
	loaded  uint64
}

func (n fullNode) Exchange(_ context.Context, method, path string, _ http.Header, body io.Reader) ([]byte, error) {
	if method == http.MethodPost {
		var request restore.Request
		var report restore.Report
		err := json.NewDecoder(body).Decode(&request)
		for _, q := range request.Queues {
			status := restore.Status{Name: q.Name, State: restore.Partial, Loaded: n.loaded}
			if !q.Append {
				status.State = restore.Occupied
			}
			report.Queues = append(report.Queues, status)
		}
		if err != nil {
			return nil, err
		}
		return json.Marshal(report)
	}
	const listing = `[{"vhost":"/","name":"q","messages":5,"message_bytes":50},{"vhost":"/","name":"dead","messages":5,"message_bytes":50}]`
	for _, answers := range []map[string]string{n.answers, {"/api/standby": "{}", "/api/queues/%2F?": listing}} {
		for prefix, text := range answers {
			if strings.HasPrefix(path, prefix) {
				return []byte(text), nil
			}
		}
	}
	return []byte("[]"), nil
}

// fourMessages returns a backup in which "q" has 4 unreplicated messages of 10 bytes, which are a minute old and belong to the user "u".
func fourMessages(t *testing.T, definitions string, kind backup.Kind) io.ReadSeeker {
	var file bytes.Buffer
	w, err := backup.NewWriter(&file, backup.Header{Definitions: standby.MarkUnreplicated([]byte(definitions))})
	must(t, err)
	must(t, w.Write(&backup.Queue{VHost: "/", Name: "q", Kind: kind, NextSeq: 5, Queued: 4}))
	m := queue.Message{Body: make([]byte, 10), TTL: queue.NoTTL, Extensions: queue.Extensions{}.AppendOwner(queue.OwnerOf("u"))}
	for seq := range uint64(4) {
		must(t, w.Write(&backup.Message{Message: m, State: backup.Queued, Seq: seq + 1, Enqueued: time.Now().Add(-time.Minute)}))
	}
	must(t, w.Close())
	return bytes.NewReader(file.Bytes())
}

func TestAppendingNeedsRoom(t *testing.T) {
	const (
		quota   = `"value":{"max-stored-bytes":80},"usage":{"max-stored-bytes":50}}]`
		expires = `"x-dead-letter-exchange":"","x-dead-letter-routing-key":"dead","x-message-ttl":`
	)
	for _, c := range []struct {
		arguments    string
		kind         backup.Kind
		loaded       uint64
		path, answer string
		want         string
	}{
		{arguments: `"x-max-length":9`},
		{arguments: `"x-max-length":8`, want: "would drop or dead-letter its oldest messages, because its 5 message(s) and 4 appended"},
		{arguments: `"x-max-length":8`, loaded: 1},
		{arguments: `"x-max-length-bytes":89`, want: "max-length-bytes of 89"},
		{arguments: `"x-max-length":8,"x-overflow":"reject-publish"`, want: "would reject publishes"},
		{arguments: `"x-queue-type":"stream","x-max-length-bytes":89`, kind: backup.KindStream, want: "would remove its oldest"},
		{arguments: expires + "1000", want: `queue "dead"`},
		{arguments: expires + "86400000"},
		{kind: backup.KindHistory, want: "recent messages"},
		{path: "/api/vhost-limits", answer: `[{"vhost":"/",` + quota, want: `virtual host "/" would be blocked`},
		{path: "/api/user-limits", answer: `[{"user":"u",` + quota, want: `user "u" would be blocked`},
		{path: "/api/user-limits", answer: `[{"user":"other",` + quota},
	} {
		definitions := `{"queues":[{"vhost":"/","name":"q","arguments":{` + c.arguments + `}},` +
			`{"vhost":"/","name":"dead","arguments":{"x-max-length":8}}]}`
		n := fullNode{answers: map[string]string{"/api/definitions": definitions}, loaded: c.loaded}
		if c.path != "" {
			n.answers[c.path] = c.answer
		}
		opts := Options{DryRun: true, Warn: func(string) {}, Progress: func(string, int64) {}}
		_, err := Run(t.Context(), n, fourMessages(t, definitions, max(c.kind, backup.KindQueue)), opts)
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestDifferencesOmitWhatIsNotCopied(t *testing.T) {
	saved, err := parseExport([]byte(`{"users":[{"name":"app","password_hash":"new"},{"name":"local","password_hash":"a"}],
		"global_parameters":[{"name":"cluster_name","value":"east"}],"policies":[{"vhost":"/","name":"p"}],"queues":[{"vhost":"/","name":"q"}]}`))
	must(t, err)
	live, err := parseExport([]byte(`{"users":[{"name":"app","password_hash":"old"},{"name":"eve"},{"name":"local","password_hash":"b"}]}`))
	must(t, err)
	want := []string{`user "app" differs`, `user "eve" exists only on the new primary`, `policy "p" in virtual host "/" exists only on the old primary`}
	if got := differences(saved, live, saved.definitions[len(saved.definitions)-1:], []string{"local"}); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDifferencesOmitKeptQueuesAndLabelBindings(t *testing.T) {
	const binding = `{"vhost":"/","source":"x","destination_type":"queue","routing_key":"k","arguments":{},"destination":`
	saved, err := parseExport([]byte(`{"queues":[{"vhost":"/","name":"amq.kept.1.old"}]}`))
	must(t, err)
	live, err := parseExport([]byte(`{"queues":[{"vhost":"/","name":"amq.kept.2.q"}],"bindings":[` + binding + `"amq.kept.2.q"},` + binding + `"q"}]}`))
	must(t, err)
	want := []string{`binding from exchange "x" to queue "q" with routing key "k" and arguments {} in virtual host "/" exists only on the new primary`}
	if got := differences(saved, live, nil, nil); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAppendWarningsSuitAFailback(t *testing.T) {
	saved, err := parseExport([]byte(`{"vhosts":[{"name":"v"}],"queues":[{"vhost":"v","name":"q"}]}`))
	must(t, err)
	name := restore.Name{VHost: "v", Name: "q"}
	p := makeAppendPlan(saved, []restore.Queue{{Name: name}}, cluster{queues: map[restore.Name]restore.Status{name: {State: restore.Missing}}})
	if len(p.warnings) != 2 || strings.Contains(strings.Join(p.warnings, " "), "restore") {
		t.Errorf("got %q, want two warnings that do not mention a restore", p.warnings)
	}
}

func TestSubscriptionsReturnUnlessTheClientHasReconnected(t *testing.T) {
	const (
		queues  = `{"vhosts":[{"name":"/"}],"queues":[{"vhost":"/","name":"mqtt-subscription-cqos1"}]`
		binding = `{"vhost":"/","source":"amq.topic","destination":"mqtt-subscription-cqos1","destination_type":"queue","routing_key":`
		session = `[{"queue":"mqtt-subscription-cqos1",`
	)
	saved, err := parseExport([]byte(queues + `,"bindings":[` + binding + `"a","arguments":{"qos":1}},` + binding + `"b"}]}`))
	must(t, err)
	live, err := parseExport([]byte(queues + `,"bindings":[` + binding + `"a"}]}`))
	must(t, err)
	for sessions, want := range map[string]int{
		`[]`: 1, session + `"disconnected_at":7}]`: 1, session + `"disconnected_at":8}]`: 0, session + `"connected":true}]`: 0,
	} {
		r, p := &run{node: fullNode{answers: map[string]string{"/api/warren/mqtt/sessions/": sessions}}}, &plan{}
		must(t, r.planSubscriptions(t.Context(), p, saved, live, new(time.UnixMilli(7))))
		if len(p.definitions) != want || (want > 0 && p.definitions[0].text("routing_key") != "b") {
			t.Errorf("%s: the plan adds %v", sessions, p.definitions)
		}
	}
}

func TestQueueSizesAreListedOncePerVirtualHost(t *testing.T) {
	var paths []string
	sizes := queueSizes{listed: make(map[string]bool), known: make(map[restore.Name]amount)}
	sizes.get = func(_ context.Context, path string, into any) error {
		if paths = append(paths, strings.TrimSuffix(path, sizeColumns)); len(paths) > 1 {
			return nil
		}
		return json.Unmarshal([]byte(`[{"vhost":"v","name":"a","messages":1,"message_bytes":2},
			{"vhost":"v","name":"b","messages":1,"message_bytes":2},{"vhost":"v","name":"down"}]`), into)
	}
	for _, name := range []string{"a", "b"} {
		if got, err := sizes.of(t.Context(), restore.Name{VHost: "v", Name: name}); err != nil || got != (amount{1, 2}) {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
	_, err := sizes.of(t.Context(), restore.Name{VHost: "v", Name: "down"})
	if err == nil || !strings.Contains(err.Error(), "is unknown") || !slices.Equal(paths, []string{"/api/queues/v", "/api/queues/v/down"}) {
		t.Errorf("got %v after the requests %q", err, paths)
	}
}

// importNode records the imports.
type importNode struct{ files *[]string }

func (n importNode) Exchange(_ context.Context, _, _ string, _ http.Header, body io.Reader) ([]byte, error) {
	file, err := io.ReadAll(body)
	*n.files = append(*n.files, string(file))
	return []byte("{}"), err
}

func TestAnAppendImportsItsDefinitionsInBatches(t *testing.T) {
	list := []definition{{"vhosts", map[string]any{"name": "v"}}}
	for range 5 {
		list = append(list, definition{"queues", map[string]any{"vhost": "v", "name": strings.Repeat("q", maxAppendImportBytes/3)}})
	}
	var files []string
	r := &run{node: importNode{&files}, result: Result{Appended: true}}
	must(t, r.importDefinitions(t.Context(), list))
	tooLarge := slices.ContainsFunc(files, func(file string) bool { return len(file) > maxAppendImportBytes })
	if tooLarge || !strings.Contains(files[0], "vhosts") || r.result.Definitions != len(list) {
		t.Errorf("%d imports of %d definitions; too large: %t", len(files), r.result.Definitions, tooLarge)
	}
}

func TestThePreviewOfAnAppendNamesExpiringQueuesAndMissingVirtualHosts(t *testing.T) {
	const definitions = `{"vhosts":[{"name":"/"}],"queues":[{"vhost":"/","name":"q","arguments":{"x-expires":1000}}]}`
	saved, err := parseExport([]byte(definitions))
	must(t, err)
	q := restore.Name{VHost: "/", Name: "q"}
	r := &run{node: fullNode{}, queues: []restore.Queue{{Name: q}}, summary: &backup.Summary{}}
	p, err := r.planAppend(t.Context(), saved, cluster{queues: map[restore.Name]restore.Status{q: {State: restore.Missing}}})
	must(t, err)
	if got := strings.Join(p.warnings, "\n"); !strings.Contains(got, "unused for 1000 ms") || !strings.Contains(got, "it is created without permissions") {
		t.Errorf("the warnings are:\n%s", got)
	}
}
