package doctor

import (
	"strings"
	"testing"
	"time"
)

func TestJobFindings(t *testing.T) {
	type course = func(t uint64) Sample
	still := func(ready, unacked uint64) course {
		return func(uint64) Sample { return Sample{Ready: ready, Unacked: unacked} }
	}
	working := func(ready, unacked uint64) course {
		return func(t uint64) Sample {
			return Sample{Ready: ready, Unacked: unacked, Published: t, Delivered: t, Acked: t}
		}
	}
	growing := func(t uint64) Sample {
		return Sample{Ready: 1 + 9*t, Unacked: 2, Published: 10 * t, Delivered: t, Acked: t}
	}
	polled := func(t uint64) Sample { s := working(50, 2)(t); s.EmptyGets = t; return s }
	expiring := func(t uint64) Sample { return Sample{Ready: 50, Published: t} }
	fast := func(t uint64) Sample { return working(0, 500)(1000 * t) }
	burst := func(t uint64) Sample { return working(during(55, Window, 50)(t), 2)(t) }
	facts := func(consumers int, at course, j Jobs, known ...Consumer) Facts {
		q := history(consumers, at)
		q.Jobs = j
		for i := range known {
			known[i].VHost, known[i].Queue = "/", "q"
		}
		return Facts{Queues: []Queue{q}, Consumers: known}
	}
	with := func(f Facts, change func(*Queue)) Facts { change(&f.Queues[0]); return f }
	prefetch := func(n int) func(*Queue) { return func(q *Queue) { q.ConsumedBy = []Client{{Prefetch: n}} } }
	pause := func(q *Queue) { q.Paused = true }
	limit, reached, fair := Jobs{MaxUnacked: 2}, Jobs{MaxUnacked: 2, AtLimit: true}, Jobs{Fair: true}
	dropping := Jobs{IDs: 3, GroupIDs: 3, Duplicates: 7}
	longJob := Consumer{Held: 2, Silent: 30 * time.Second, Timeout: time.Hour}
	const hung, stuck = "consumers_not_acknowledging", " unique_jobs_blocked:stuck_jobs"

	for name, tc := range map[string]struct {
		facts      Facts
		want, says string
	}{
		"a backlog behind the limit":  {facts(3, working(50, 2), reached), "unacked_limit_reached", "max-unacked is 2"},
		"a burst behind the limit":    {facts(3, burst, reached), "", ""},
		"no consumer has credit":      {facts(2, working(50, 2), limit), "", ""},
		"long jobs use up the limit":  {facts(3, still(50, 2), reached, longJob), "unacked_limit_reached", ""},
		"tasks that are not due":      {facts(3, still(50, 2), reached, Consumer{Held: 2, NotDue: 2}), "unacked_limit_reached", "2 tasks until due"},
		"hung jobs use up the limit":  {facts(3, still(50, 2), reached), hung, "use up the queue's max-unacked of 2"},
		"one of the consumers hangs":  {facts(3, working(50, 2), reached, Consumer{Held: 1, Silent: time.Hour}), "unacked_limit_reached " + hung, "use up"},
		"growth behind the limit":     {facts(3, growing, reached), "queue_growing unacked_limit_reached", "Raise the queue's max-unacked"},
		"growth without credit":       {facts(2, growing, limit), "queue_growing", "Raise the queue's max-unacked"},
		"growth below the limit":      {facts(2, growing, Jobs{MaxUnacked: 9}), "queue_growing", "Add consumers"},
		"polls find nothing":          {facts(0, polled, limit), "unacked_limit_reached", ""},
		"every poll gets a message":   {facts(0, working(50, 2), limit), "", ""},
		"polls find the queue paused": {with(facts(0, polled, limit), pause), "queue_paused", ""},

		"duplicates in a working queue": {facts(1, working(3, 1), dropping), "", ""},
		"duplicates of a long job":      {facts(1, still(0, 2), dropping, longJob), "", ""},
		"duplicates of a hung job":      {facts(1, still(0, 1), dropping), hung + stuck, "dropped 7 duplicates"},
		"duplicates without consumers":  {facts(0, still(3, 0), dropping), "no_consumers" + stuck, ""},
		"a stall without duplicates":    {facts(0, still(3, 0), Jobs{IDs: 3}), "no_consumers", ""},
		"the jobs expire":               {facts(0, expiring, dropping), "no_consumers", ""},
		"many IDs":                      {facts(1, working(3, 1), Jobs{IDs: 4_499_999, GroupIDs: 17_999_999}), "", ""},
		"near the queue's limit":        {facts(1, working(3, 1), Jobs{IDs: 4_500_000, GroupIDs: 4_500_000}), "unique_jobs_blocked:id_limit", "4500000 of"},
		"near the group's limit":        {facts(1, working(3, 1), Jobs{IDs: 100, GroupIDs: 18_000_000}), "unique_jobs_blocked:id_limit", "18000000 of"},
		"a few IDs in a full group":     {facts(1, working(3, 1), Jobs{IDs: 5, GroupIDs: 20_000_000}), "", ""},

		"a fair backlog":            {with(facts(1, working(5000, 5), fair), prefetch(0)), "", ""},
		"short of memory":           {facts(1, working(5000, 5), Jobs{Fair: true, ShortOfMemory: true, Unscanned: 900}), "fairness_limited:memory", "900 messages"},
		"no prefetch limit":         {with(facts(1, working(0, 500), fair), prefetch(0)), "fairness_limited:no_prefetch", ""},
		"a large prefetch limit":    {with(facts(1, working(0, 500), fair), prefetch(500)), "", ""},
		"fast without a prefetch":   {with(facts(1, fast, fair), prefetch(0)), "", ""},
		"max-unacked as a prefetch": {with(facts(1, working(0, 500), Jobs{Fair: true, MaxUnacked: 500}), prefetch(0)), "", ""},
		"an ignored key":            {facts(1, working(50, 1), Jobs{FairKeyIgnored: true}), "fairness_limited:group_key", ""},
		"it delays no message":      {facts(1, working(0, 1), Jobs{FairKeyIgnored: true}), "", ""},
	} {
		report, text := Diagnose(&tc.facts), ""
		for _, f := range report.Findings {
			text += strings.Join(f.Evidence, " ") + f.Remedy
		}
		if got := kinds(report); got != tc.want || !strings.Contains(text, tc.says) {
			t.Errorf("%s: found %q, want %q, with %q in %q", name, got, tc.want, tc.says, text)
		}
		q := tc.facts.Queues[0]
		if q.ConsumedBy = nil; tc.want != "" && !q.Troubled() {
			t.Errorf("%s: the queue's leader would not report it", name)
		}
	}
}
