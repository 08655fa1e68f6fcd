package definitions

import (
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/jmstopic"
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
		{level.Known, rabbitMQ, on, `set "deduplication-scope" to "queued" in its policy, or to "waiting" if running jobs publish their retries, as in Celery`},
		{level.Fifth, rabbitMQ, on, "in its policy, which needs cluster level 6"},
		{level.Known, rabbitMQ, on + `,"x-deduplication-scope":"queued","x-deduplication-header":"job"`, "holds another one with the same job or message_id"},
	} {
		if notes := importQueue(t, c.at, c.start, c.arguments); len(notes) != 1 || !strings.HasSuffix(notes[0].Reason, c.end) {
			t.Errorf("%+v: got %q", c, notes)
		}
	}
}

const earlierRelease = `"product_name":"Warren","product_version":"0.5.0+2630f0d9",`

func TestImportRefusesWhatADeclarationRefusesUnlessABrokerHasStoredIt(t *testing.T) {
	const current = `"product_name":"Warren","product_version":"0.6.0+1a2b3c4d",`
	sources := []struct {
		start, field          string
		paused, restore, kept bool
	}{
		{},
		{paused: true},
		{start: current},
		{start: `"product_name":"Warren","product_version":"v0.10.1",`},
		{start: `"product_name":"Warren","product_version":"1.0.0",`},
		{start: `"rabbit_version":"3.13.0",`},
		{field: `"unchecked_arguments":false,`},
		{start: current, field: `"unchecked_arguments":true,`, kept: true},
		{start: current + `"exact":{},`, kept: true},
		{start: earlierRelease, kept: true},
		{start: `"product_name":"Warren","product_version":"dev",`, kept: true},
		{start: `"product_name":"RabbitMQ","product_version":"4.2.5",`, kept: true},
		{paused: true, restore: true, kept: true},
	}
	for _, c := range []struct{ list, arguments, refused string }{
		{"queues", `"x-message-deduplication":true,"x-deduplication-scope":"Queued"`, "x-deduplication-scope"},
		{"queues", `"x-deduplication-scope":"queued"`, "x-deduplication-scope"},
		{"queues", `"x-max-unacked":0`, "x-max-unacked"},
		{"queues", `"x-queue-type":"stream","x-max-unacked":3`, "x-max-unacked"},
		{"queues", `"x-fair-key":"tenant"`, "x-fair-key"},
		{"queues", `"x-fair-key":"routing-key","x-group-key":"routing-key"`, "x-fair-key"},
		{"queues", `"x-consumer-timeout-action":"Close"`, "x-consumer-timeout-action"},
		{"queues", `"x-delivery-limit":"many"`, "x-delivery-limit"},
		{"queues", `"x-delayed-retry-type":"all"`, "x-delayed-retry"},
		{"exchanges", `"x-message-deduplication":true,"x-deduplication-scope":"queued"`, "x-deduplication-scope"},
	} {
		for _, from := range sources {
			s := &store{top: topology.New()}
			cfg := config(s, "/")
			cfg.PauseLinks, cfg.ServerNamed = from.paused, from.restore
			file := `{` + from.start + `"` + c.list + `":[{"name":"a",` + from.field + `"arguments":{` + c.arguments + `}}]}`
			report, err := Import(t.Context(), cfg, []byte(file))
			exists := s.top.Queue("/", "a") != nil || s.top.Exchange("/", "a") != nil
			if exists != from.kept || (err == nil) != from.kept {
				t.Errorf("%s from %+v: it exists: %v; the error is %v", file, from, exists, err)
			} else if !from.kept {
				wantNotes(t, report.Failed, c.refused)
			}
		}
	}
}

func TestImportAcceptsAWrittenValueOnlyIfADeclarationDoes(t *testing.T) {
	report := importInto(t, "/", `{"policies":[{"name":"p","pattern":"^b$","definition":{"message-deduplication":true}}],
		"queues":[{"name":"a","arguments":{"x-consumer-timeout":"soon"}},{"name":"b","arguments":{"x-deduplication-scope":"queued","x-max-unacked":"3"}},
			{"name":"`+jmstopic.QueuePrefix+`q"}],
		"bindings":[{"source":"`+jmstopic.Exchange+`","destination":"`+jmstopic.QueuePrefix+`q","destination_type":"queue","routing_key":"`+jmstopic.TemporaryPrefix+`1"}]}`)
	wantNotes(t, report.Failed, "x-consumer-timeout", "temporary JMS topic")
}

func TestImportOfAnExistingQueueRefusesOnlyANewInvalidValue(t *testing.T) {
	s := &store{top: topology.New()}
	for _, c := range []struct {
		start, value string
		refused      bool
	}{{earlierRelease, "0", false}, {"", "0", false}, {"", "-1", true}} {
		file := `{` + c.start + `"queues":[{"name":"q","arguments":{"x-max-unacked":` + c.value + `}}]}`
		if _, err := Import(t.Context(), config(s, "/"), []byte(file)); (err != nil) != c.refused {
			t.Errorf("%s: the error is %v", file, err)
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
		notes := importQueue(t, c.at, earlierRelease+c.start, c.arguments)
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

func TestARefusedQueueOrExchangeGetsNoWarning(t *testing.T) {
	s := &store{top: topology.New()}
	s.top.SetLevel(level.Seventh)
	report, err := Import(t.Context(), config(s, "/"), []byte(`{"exchanges":[{"name":"x","type":"none","arguments":{"x-alternate-exchange":"a"}}],"queues":[
		{"name":"kept","arguments":{"x-expries":1}},
		{"name":"refused","arguments":{"x-expries":1,"x-message-deduplication":true,"x-deduplication-scope":"Queued"}}]}`))
	if err == nil || report.FailedCount != 2 || report.WarningCount != 1 {
		t.Errorf("%v, %+v", err, report)
	}
	wantNotes(t, report.Warnings, `queue "kept"`)
}
