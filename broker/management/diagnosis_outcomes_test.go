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
	add("due", nil, 1, nil, died("expired"))
	add("last-value", topology.Arguments{"x-max-length": int64(1)}, 1, displaced, wire.Properties{})
	add("short", topology.Arguments{"x-max-length": int64(2)}, 0, displaced, wire.Properties{})
	w.server.stuck.observer = observer
	want := "messages_discarded / short; no_consumers / due; no_consumers / expiring"
	if got, _ := w.outcomes("boss", ""); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
