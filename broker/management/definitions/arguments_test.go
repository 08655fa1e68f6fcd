package definitions

import (
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
)

func TestImportConvertsWrittenValuesButNotStoredOnes(t *testing.T) {
	const queues = `"queues":[{"name":"q","arguments":{"x-delivery-limit":"5","x-expries":1}}]}`
	const typo = `queue "q" in vhost "/": unknown argument "x-expries" has no effect; did you mean "x-expires"?`
	for _, c := range []struct {
		start  string
		paused bool
		want   any
	}{{`{`, false, int64(5)}, {`{"product_name":"Warren",`, false, "5"}, {`{`, true, "5"}} {
		s := &store{top: topology.New()}
		cfg := config(s, "/")
		cfg.PauseLinks = c.paused
		report, err := Import(t.Context(), cfg, []byte(c.start+queues))
		if err != nil {
			t.Fatal(err)
		}
		if got := s.top.Queue("/", "q").Arguments["x-delivery-limit"]; got != c.want {
			t.Errorf("%+v: x-delivery-limit is %#v", c, got)
		}
		if c.want == "5" {
			wantNotes(t, report.Warnings, typo, `queue "q" in vhost "/": argument x-delivery-limit is stored as "5"`)
		} else {
			wantNotes(t, report.Warnings, typo)
		}
	}
}

// RabbitMQ 4.2 stores these values without validation, so its exports can contain them.
func TestImportKeepsAQueueWithArgumentsThatRabbitMQDoesNotValidate(t *testing.T) {
	for _, c := range []struct {
		name, value string
		want        any
		warning     string
	}{
		{"x-consumer-timeout", `"7200000"`, int64(7200000), `argument x-consumer-timeout is imported as 7200000`},
		{"x-consumer-timeout", `7200000.0`, int64(7200000), `argument x-consumer-timeout is imported as 7200000`},
		{"x-consumer-timeout", `""`, nil, "argument x-consumer-timeout is not imported"},
		{"x-consumer-timeout", `"undefined"`, nil, "argument x-consumer-timeout is not imported"},
		{"x-consumer-timeout", `null`, nil, "argument x-consumer-timeout is not imported"},
		{"x-consumer-timeout", `-1`, nil, "argument x-consumer-timeout is not imported"},
		{"x-consumer-timeout", `"-1"`, nil, "argument x-consumer-timeout is not imported"},
		{"x-consumer-disconnected-timeout", `"1m"`, nil, "argument x-consumer-disconnected-timeout is not imported"},
		{"x-stream-filter-size-bytes", `true`, nil, "argument x-stream-filter-size-bytes is not imported"},
		{"x-member-placement-tag", `""`, nil, "argument x-member-placement-tag is not imported"},
		{"x-member-placement-tag", `7`, nil, "argument x-member-placement-tag is not imported"},
		{"x-delivery-limit", `""`, "", "argument x-delivery-limit has no effect"},
	} {
		s := &store{top: topology.New()}
		file := `{"product_name":"RabbitMQ","queues":[{"name":"q","arguments":{"x-max-length":9,"` + c.name + `":` + c.value + `}}]}`
		report, err := Import(t.Context(), config(s, "/"), []byte(file))
		q := s.top.Queue("/", "q")
		if err != nil || q == nil {
			t.Errorf("%s = %s: the queue was not imported: %v %v", c.name, c.value, err, report.Failed)
			continue
		}
		if got, has := q.Arguments[c.name]; got != c.want || has != (c.want != nil) || q.Arguments["x-max-length"] == nil {
			t.Errorf("%s = %s: the arguments are %#v", c.name, c.value, q.Arguments)
		}
		wantNotes(t, report.Warnings, c.warning)
	}
}

// importQueue imports one queue at a cluster level, and returns the warnings. start holds the file's other fields.
func importQueue(t *testing.T, at uint64, start, arguments string) []ImportNote {
	t.Helper()
	s := &store{top: topology.New()}
	s.top.SetLevel(at)
	report, err := Import(t.Context(), config(s, "/"), []byte(`{`+start+`"queues":[{"name":"q","arguments":{`+arguments+`}}]}`))
	if err != nil || s.top.Queue("/", "q") == nil {
		t.Fatalf("%s: the queue was not imported: %v %v", arguments, err, report.Failed)
	}
	return report.Warnings
}

func TestImportDescribesHowAQueueDeduplicates(t *testing.T) {
	const (
		on       = `"x-message-deduplication":true`
		rabbitMQ = `"rabbit_version":"4.2.0",`
		window   = "x-deduplication-header or message_id it has stored in the last 1h0m0s, even if that message was acknowledged"
	)
	for _, c := range []struct {
		at                    uint64
		start, arguments, end string
	}{
		{level.Known, "", on, window},
		{level.Known, rabbitMQ + `"product_name":"Warren",`, on, window},
		{level.Known, rabbitMQ, on + `,"x-queue-type":"stream"`, window},
		{level.Known, rabbitMQ, on, `set "deduplication-scope" to "queued" in its policy`},
		{level.Fifth, rabbitMQ, on, "in its policy, which needs cluster level 6"},
		{level.Known, rabbitMQ, on + `,"x-deduplication-scope":"queued","x-deduplication-header":"job"`, "holds another one with the same job or message_id"},
	} {
		if notes := importQueue(t, c.at, c.start, c.arguments); len(notes) != 1 || !strings.HasSuffix(notes[0].Reason, c.end) {
			t.Errorf("%+v: got %q", c, notes)
		}
	}
}

func TestImportWarnsOfJobArgumentsThatHaveNoEffect(t *testing.T) {
	const scope, fair = `"x-deduplication-scope":"queued"`, `"x-fair-key":"routing-key"`
	policy := func(definition string) string {
		return `"policies":[{"name":"p","pattern":"","apply-to":"queues","definition":{` + definition + `}}],`
	}
	for _, c := range []struct {
		at               uint64
		start, arguments string
		want             []string
	}{
		{level.Known, "", fair + `,"x-max-unacked":3`, nil},
		{level.Known, "", scope, []string{"x-deduplication-scope has no effect: message-deduplication is not turned on"}},
		{level.Known, policy(`"message-deduplication":true`), scope, []string{"while it holds another one"}},
		{level.Known, "", fair + `,"x-group-key":"routing-key"`, []string{"x-fair-key has no effect: the queue has a group-key"}},
		{level.Known, policy(`"group-key":"routing-key"`), fair, []string{"x-fair-key has no effect: the queue has a group-key"}},
		{level.Known, "", `"x-max-unacked":0`, []string{"x-max-unacked has no effect: 0 is not"}},
		{level.Known, "", `"x-queue-type":"stream","x-max-unacked":3`, []string{"x-max-unacked has no effect: 3 is not supported"}},
		{level.Fifth, "", fair + `,"x-max-unacked":3`, []string{"x-max-unacked has no effect until the cluster reaches level 6", "x-fair-key has no effect until"}},
	} {
		notes := importQueue(t, c.at, c.start, c.arguments)
		if len(notes) != len(c.want) {
			t.Errorf("%+v: got %q", c, notes)
		}
		for _, text := range c.want {
			if !slices.ContainsFunc(notes, func(n ImportNote) bool { return strings.Contains(n.Reason, text) }) {
				t.Errorf("%+v: got %q", c, notes)
			}
		}
	}
}
