package management

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/internal/doctor"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// outcomes returns a user's findings that are not about nodes, and the whole response.
func (w *world) outcomes(user, path string) (list, body string) {
	w.t.Helper()
	body = w.as(user, "GET /api/warren/stuck"+path).Body.String()
	var report doctor.Report
	if err := json.Unmarshal([]byte(body), &report); err != nil {
		w.t.Fatal(err, body)
	}
	var lines []string
	for _, f := range slices.Concat(report.Findings, report.Silenced) {
		if f.VHost != "" || f.Kind == "clients_refused" {
			lines = append(lines, strings.Join(strings.Fields(fmt.Sprintln(f.Kind, f.VHost, f.Queue+f.Exchange, f.SilencedBy)), " "))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "; "), body
}

func TestRefusalsAreShownByVirtualHostUserAndPolicy(t *testing.T) {
	w := newWorld(t)
	w.top.SetLevel(level.Fifth)
	counts := new(stats.Node)
	w.server.stuck.outcomes.stats = counts
	w.steps([]step{
		{"PUT /api/vhosts/shop", 201, ""},
		{`PUT /api/queues/%2F/probed {"durable":true}`, 201, ""},
		{`PUT /api/policies/%2F/quiet {"pattern":"^optional$","definition":{"silence-findings":["unroutable_messages","clients_refused"]}}`, 201, ""},
		{`PUT /api/policies/%2F/typo {"pattern":"","definition":{"silence-findings":["unroutable"]}}`, 400, "not a valid kind of finding"},
		{"GET /api/warren/stuck/gone", 404, "Not Found"},
	})
	w.addUser("boss", "monitoring", "/", "shop")
	w.addUser("clerk", "management", "/")
	for _, k := range []refusal.Key{
		{Kind: refusal.Request, Reason: refusal.LoginFailed},
		{Kind: refusal.Request, Reason: refusal.NotFound, VHost: "/", Queue: "probed"},
		{Kind: refusal.Request, Reason: refusal.NotFound, VHost: "/", Queue: "optional"},
		{Kind: refusal.Publish, Reason: refusal.Unroutable, VHost: "/", Exchange: "optional"},
		{Kind: refusal.Publish, Reason: refusal.NotFound, VHost: "/", Exchange: "gone"},
		{Kind: refusal.Publish, Reason: refusal.TooLarge, VHost: "shop"},
	} {
		k.User = "secret-user"
		counts.Refusals.Add(k, 3, "secret-detail", refusal.Client{Connection: "secret-connection"})
	}
	for _, tc := range []struct{ user, path, want string }{
		{"boss", "", "clients_refused; clients_refused / optional quiet; publishes_refused / gone; publishes_refused shop; unroutable_messages / optional quiet"},
		{"boss", "/shop", "publishes_refused shop"},
		{"clerk", "", "publishes_refused / gone; unroutable_messages / optional quiet"},
	} {
		got, body := w.outcomes(tc.user, tc.path)
		if got != tc.want || strings.Contains(body, "secret-") != (tc.user == "boss") {
			t.Errorf("%s%s sees %q, want %q: %s", tc.user, tc.path, got, tc.want, body)
		}
	}
}

// withHeads is an Observer whose queues have a first message.
type withHeads struct {
	*world
	first []leader.Head
}

func (withHeads) ConsumerActivities(func(*core.ConsumerActivity) bool) []core.ConsumerActivity {
	return nil
}

func (o withHeads) FirstMessages(_ context.Context, ids []queue.ID) []leader.Head {
	return slices.DeleteFunc(slices.Clone(o.first), func(h leader.Head) bool { return !slices.Contains(ids, h.Queue) })
}

func TestIntendedPatternsAreNoFindingsAndHideNone(t *testing.T) {
	w := newWorld(t)
	w.addUser("boss", "monitoring", "/")
	observer := withHeads{world: w}
	add := func(name string, args topology.Arguments, ready uint64, losses map[queue.Counter]uint64, first wire.Properties) {
		result, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true, Group: 1, Arguments: args}})
		if err != nil {
			t.Fatal(err)
		}
		properties, err := first.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		q := observe.Queue{RecentLosses: losses}
		q.Queue, q.Ready, q.OldestReady = result.Queue.ID, ready, time.Now().Add(-time.Hour)
		for range stats.QueueSchema {
			q.Sampled.Samples = append(q.Sampled.Samples, make([]uint64, doctor.Window+1))
		}
		q.Sampled.Samples[columnOf(stats.QueueSchema, "messages_ready")] = slices.Repeat([]uint64{ready}, doctor.Window+1)
		w.all, observer.first = append(w.all, q), append(observer.first, leader.Head{Queue: q.Queue, Properties: properties})
	}
	died := func(reason string) wire.Properties {
		return wire.Properties{Present: wire.HasHeaders, Headers: wire.Table{"x-last-death-reason": reason, "x-last-death-queue": "q"}}
	}
	expires, displaced := wire.Properties{Present: wire.HasExpiration, Expiration: "3600000"}, map[queue.Counter]uint64{queue.DiscardedMaxLen: 9}
	for i := range maxStuck {
		add(fmt.Sprint("mqtt-subscription-", i), nil, 50, nil, wire.Properties{})
	}
	add("delay", topology.Arguments{"x-dead-letter-exchange": "amq.fanout"}, 1, nil, expires)
	add("expiring", nil, 1, nil, expires)
	add("failed", nil, 1, nil, died("rejected"))
	add("replayed", nil, 1, nil, wire.Properties{Present: wire.HasHeaders, Headers: wire.Table{"x-last-death-reason": "rejected", "x-last-death-queue": "replayed"}})
	add("due", nil, 1, nil, died("expired"))
	add("last-value", topology.Arguments{"x-max-length": int64(1)}, 1, displaced, wire.Properties{})
	add("short", topology.Arguments{"x-max-length": int64(2)}, 0, displaced, wire.Properties{})
	w.server.stuck.observer = observer
	want := "messages_discarded / short; no_consumers / due; no_consumers / expiring; no_consumers / replayed"
	if got, _ := w.outcomes("boss", ""); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// addBacklog adds a queue that has had ready messages and no consumer for an hour.
func (w *world) addBacklog(name string) *observe.Queue {
	result, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true, Group: 1}})
	if err != nil {
		w.t.Fatal(err)
	}
	var q observe.Queue
	q.Queue, q.Ready, q.OldestReady = result.Queue.ID, 1, time.Now().Add(-time.Hour)
	for range stats.QueueSchema {
		q.Sampled.Samples = append(q.Sampled.Samples, make([]uint64, doctor.Window+1))
	}
	q.Sampled.Samples[columnOf(stats.QueueSchema, "messages_ready")] = slices.Repeat([]uint64{1}, doctor.Window+1)
	w.all = append(w.all, q)
	return &w.all[len(w.all)-1]
}

func TestUnknownTimeIsNoEvidenceOfAStall(t *testing.T) {
	for name, tc := range map[string]struct {
		from, to int // the unknown samples
		stalled  bool
	}{
		"no history":         {0, doctor.Window, false},
		"new leader":         {9, doctor.Window, false},
		"long enough":        {11, doctor.Window, true},
		"paused process":     {2, 30, false},
		"one skipped second": {10, 10, true},
	} {
		w := newWorld(t)
		w.addUser("boss", "monitoring", "/")
		q := w.addBacklog("q")
		for i := tc.from; i <= tc.to; i++ {
			q.Sampled.Gaps.Mark(stats.Rates, i)
		}
		if got, body := w.outcomes("boss", ""); (got != "") != tc.stalled || strings.Contains(body, "too short") == tc.stalled {
			t.Errorf("%s: %s", name, body)
		}
	}
}

func TestAFindingNamesThePolicyThatWouldHaveHelped(t *testing.T) {
	w := newWorld(t)
	w.addUser("boss", "monitoring", "/")
	q := w.addBacklog("payments")
	q.Ready, q.RecentLosses = 0, map[queue.Counter]uint64{queue.DiscardedRejected: 9}
	w.steps([]step{
		{`PUT /api/policies/%2F/limits {"pattern":"","priority":5,"definition":{"max-length":9}}`, 201, ""},
		{`PUT /api/policies/%2F/dlx {"pattern":"^pay","definition":{"dead-letter-exchange":"amq.fanout"}}`, 201, ""},
		{`PUT /api/policies/%2F/unrelated-key {"pattern":"^pay","definition":{"max-length":99}}`, 201, ""},
		{`PUT /api/policies/%2F/unrelated-name {"pattern":"^x","definition":{"dead-letter-exchange":"amq.fanout"}}`, 201, ""},
	})
	want := `Policy \"dlx\" (priority 0) sets dead-letter-exchange, but has no effect here, because policy \"limits\" (priority 5) applies instead.`
	if _, body := w.outcomes("boss", ""); !strings.Contains(body, want) || strings.Contains(body, "unrelated") {
		t.Error(body)
	}
}

func TestAnOperatorPolicySilencesFailedLogins(t *testing.T) {
	w := newWorld(t)
	w.top.SetLevel(level.Fifth)
	counts := new(stats.Node)
	w.server.stuck.outcomes.stats = counts
	w.addUser("boss", "monitoring", "/")
	for _, user := range []string{"guest", "billing"} {
		counts.Refusals.Add(refusal.Key{Kind: refusal.Request, Reason: refusal.LoginFailed, User: user}, 3, "", refusal.Client{})
	}
	counts.Refusals.Add(refusal.Key{Kind: refusal.Request, Reason: refusal.TLSFailed}, 3, "", refusal.Client{})
	for _, tc := range []struct {
		path, pattern string
		silenced      int
	}{
		{"policies", "", 0}, // a tenant's policy must not hide the problems of the whole cluster
		{"operator-policies", "^login_failed:guest$", 1},
		{"operator-policies", "^(login|tls)_failed", 3},
	} {
		w.do(fmt.Sprintf(`PUT /api/%s/%%2F/scans {"pattern":%q,"apply-to":"queues","definition":{"silence-findings":["clients_refused"]}}`, tc.path, tc.pattern))
		if got, _ := w.outcomes("boss", ""); strings.Count(got, "scans") != tc.silenced || strings.Count(got, "clients_refused") != 3 {
			t.Errorf("%+v: %s", tc, got)
		}
	}
}

func TestAnOvertakenNameIsReportedUnlessItsConsumerIsPastTheGap(t *testing.T) {
	w := newWorld(t)
	w.addUser("boss", "monitoring", "/")
	w.streams.lags = []leader.ConsumerLag{{Queue: w.addStream("/", "s", "u", "c", "r"), Name: "r", Offset: 9, Missed: 90}}
	at := func(offset *uint64, active bool) Consumer {
		return Consumer{Queue: QueueName{"s", "/"}, StreamName: "r", StreamOffset: offset, Active: active}
	}
	for name, tc := range map[string]struct {
		consumers []Consumer
		want      string
	}{
		"offline":             {nil, "the 90 messages after its stored offset"},
		"reading":             {[]Consumer{at(new(uint64(100)), true), at(new(uint64(0)), false)}, ""},
		"stalled":             {[]Consumer{at(new(uint64(60)), true), at(new(uint64(100)), false)}, "its next 40 messages"},
		"on an older release": {[]Consumer{at(nil, true)}, ""},
	} {
		w.consumers = tc.consumers
		list, body := w.outcomes("boss", "")
		if strings.Contains(list, "messages_skipped") != (tc.want != "") || !strings.Contains(body, tc.want) {
			t.Errorf("%s: %s", name, body)
		}
	}
}
