package restore

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/restore"
)

func parseDefinitions(text []byte) ([]definition, error) {
	e, err := parseExport(text)
	return e.definitions, err
}

// planFor plans the restore of queue "q" in virtual host "v". saved holds the backup's definitions, and live holds the cluster's.
func planFor(t *testing.T, saved, live string, opts Options) plan {
	t.Helper()
	parse := func(lists string) export {
		e, err := parseExport([]byte(strings.NewReplacer(`{"name"`, `{"vhost":"v","name"`, `{"source"`, `{"vhost":"v","source"`).Replace("{" + lists + "}")))
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	b, q := parse(saved), restore.Queue{Name: restore.Name{VHost: "v", Name: "q"}, Messages: 3, Paused: strings.Contains(saved, "paused")}
	c := cluster{export: parse(`"exact":{},` + live), queues: map[restore.Name]restore.Status{q.Name: {State: restore.Empty}}}
	if err := b.adapt(c.export, []restore.Queue{q}); err != nil {
		t.Fatal(err)
	}
	opts.VHost = "v"
	return makePlan(opts, b, []restore.Queue{q}, c)
}

const (
	onlyQ = `"queues":[{"name":"q"}]`
	other = `"queues":[{"name":"other"}]`
)

func policyOf(name, definition string) string {
	return fmt.Sprintf(`,"policies":[{"name":%q,"pattern":"","definition":{%s}}]`, name, definition)
}

func TestRestoreReportsAConflictIfDefinitionsWouldAffectExistingQueues(t *testing.T) {
	const (
		bound  = `,"bindings":[{"source":"x","destination":"other"}]`
		random = `,"exchanges":[{"name":"x","type":"x-random"}]`
		window = `"queues":[{"name":"other","arguments":{"x-message-deduplication":true}}]`
		unique = `"queues":[{"name":"other","arguments":{"x-message-deduplication":true,"x-deduplication-scope":"queued"}}]`
	)
	short := policyOf("b", `"max-length":5`)
	for _, c := range []struct{ name, saved, live, conflict string }{
		{"a policy", short, other, "sets max-length to 5"},
		{"an exclusive queue", short, `"exact":{"exclusive_queues":[{"name":"e"}]}`, `queue "e"`},
		{"a policy that is outranked", short, other + policyOf("a", `"expires":9`), ""},
		{"a policy that is inherited", short, other + policyOf("a", `"inherit":true,"expires":9`), "sets max-length to 5"},
		{"a policy that inherits", policyOf("a", `"inherit":true,"max-unacked":2`), other + short, "(sets max-unacked to 2)"},
		{"a policy that an argument overrides", short, `"queues":[{"name":"other","arguments":{"x-max-length":1}}]`, ""},
		{"a policy that displaces another", policyOf("a", `"ha-mode":"all"`), other + short, "removes max-length"},
		{"a policy behind another", `,"policies":[{"name":"a","definition":{"expires":1}},{"name":"b","definition":{"expires":2}}]`, other, "expires to 1"},
		{"an operator policy", `,"parameters":[{"name":"o","component":"operator_policy","value":{"definition":{"message-ttl":1}}}]`, other, "message-ttl"},
		{"a limit on unacknowledged messages", policyOf("a", `"max-unacked":2`), other, "sets max-unacked to 2"},
		{"a fair key", policyOf("a", `"fair-key":"routing-key"`), other, "sets fair-key to routing-key"},
		{"a deduplication scope", policyOf("a", `"deduplication-scope":"queued"`), window, "sets deduplication-scope to queued"},
		{"a scope without deduplication", policyOf("a", `"deduplication-scope":"queued"`), other, ""},
		{"a shorter window", policyOf("a", `"cache-ttl":5`), window, "sets deduplication to"},
		{"a window that unique jobs ignore", policyOf("a", `"cache-ttl":5`), unique, ""},
		{"an exchange policy", policyOf("a", `"alternate-exchange":"y"`), other + bound, `exchange "x"`},
		{"federation", policyOf("a", `"federation-upstream":"u"`), other, "federation-upstream"},
		{"an upstream set", `,"parameters":[{"name":"s","component":"federation-upstream-set"}]`, other + policyOf("a", `"federation-upstream-set":"s"`), "federate"},
		{"a quota", `,"parameters":[{"name":"limits","component":"vhost-limits","value":{"max-stored-bytes":1}}]`, other, "limit the clients"},
		{"an exchange binding", `,"bindings":[{"source":"y","destination":"x","destination_type":"exchange"}]`, other + bound, "route more"},
		{"a share of the messages", random + `,"bindings":[{"source":"x","destination":"q"}]`, other + random + bound, "take messages"},
		{"a pause", `,"queues":[{"name":"q","paused":true}]`, onlyQ, "pause"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := strings.Join(planFor(t, onlyQ+c.saved, c.live, Options{}).conflicts, "\n")
			if !strings.Contains(got, c.conflict) || (c.conflict == "" && got != "") {
				t.Fatalf("conflicts: %q, want %q", got, c.conflict)
			}
			p := planFor(t, onlyQ+c.saved, c.live, Options{KeepDefinitions: true})
			if c.conflict != "" && (len(p.conflicts)+len(p.bindings) > 0 || strings.TrimPrefix(names(p.definitions), "x ") != "q" || p.queues[0].Paused || len(p.warnings) == 0) {
				t.Errorf("with KeepDefinitions: %+v", p)
			}
			if p := planFor(t, onlyQ+c.saved, c.live, Options{Overwrite: true}); len(p.conflicts) > 0 {
				t.Errorf("with Overwrite: %q", p.conflicts)
			}
		})
	}
	if p := planFor(t, onlyQ+short, other, Options{Queue: "q", Overwrite: true}); len(p.conflicts) != 1 {
		t.Errorf("overwriting one queue may change another: %+v", p)
	}
}

func TestPotentialMessageLossIsDetectedBeforeRestore(t *testing.T) {
	const route = `,"exchanges":[{"name":"dlx"}],"bindings":[{"source":"dlx","destination":"other"}]`
	retry := func(arguments string) string {
		return `"queues":[{"name":"other"},{"name":"q","arguments":{"x-dead-letter-exchange":"dlx"` + arguments + `}}]` + route
	}
	for _, c := range []struct{ saved, live, loss string }{
		{onlyQ, other + policyOf("p", `"max-length":2`), "max-length of 2"},
		{onlyQ, other + policyOf("p", `"max-length":3`), ""},
		{onlyQ, other + policyOf("p", `"max-length":2,"overflow":"reject-publish"`), ""},
		{onlyQ, other + policyOf("p", `"max-length-bytes":2`), "max-length-bytes"},
		{onlyQ, other + policyOf("p", `"message-ttl":60000`), "message-ttl"},
		{onlyQ, other + policyOf("p", `"message-ttl":86400000`), ""},
		{onlyQ, other + policyOf("p", `"expires":1000`), "expires"},
		{retry(`,"x-message-ttl":1`), other, `exchange "dlx" to queue "other"`},
		{retry(`,"x-message-ttl":1`), other + route, ""},
		{retry(`,"x-message-ttl":1,"x-overflow":"reject-publish","x-dead-letter-strategy":"at-least-once"`), other, ""},
		{retry(""), other, ""},
	} {
		got, now := "", time.Unix(1e9, 0)
		for _, r := range planFor(t, c.saved, c.live, Options{Queue: "q"}).risks {
			for range 3 {
				r.add(&backup.Message{Message: queue.Message{Body: []byte("."), TTL: queue.NoTTL}, State: backup.Queued, Enqueued: now}, now)
			}
			got += r.loss()
		}
		if !strings.Contains(got, c.loss) || (c.loss == "" && got != "") {
			t.Errorf("%s into %s: %q, want %q", c.saved, c.live, got, c.loss)
		}
	}
}

func TestRestoreKeepsExistingBindingArgumentTypesIfTheBackupOmitsThem(t *testing.T) {
	const binding = onlyQ + `,"bindings":[{"source":"x","destination":"q","arguments":{"v":2}`
	if p := planFor(t, binding+`}]`, binding+`,"typed_arguments":{"v":"double:2"}}]`, Options{}); len(p.bindings) != 1 || !p.bindings[0].isTypedBinding() || len(p.warnings) > 0 {
		t.Errorf("with the binding: %+v", p)
	}
	if p := planFor(t, binding+`}]`, other, Options{}); len(p.warnings) != 1 {
		t.Errorf("without the binding: %+v", p)
	}
}
