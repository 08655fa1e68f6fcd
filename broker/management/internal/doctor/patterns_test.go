package doctor

import (
	"testing"
	"time"
)

func TestHealthyPatternsDoNotHideFaults(t *testing.T) {
	const s = time.Second
	still := func(ready, unacked uint64) func(uint64) Sample {
		return func(uint64) Sample { return Sample{Ready: ready, Unacked: unacked} }
	}
	growing := func(t uint64) Sample { return Sample{Ready: 9 * t, Published: 9 * t} }
	large := func(t uint64) Sample { return growing(1000 * t) }
	collecting := func(t uint64) Sample { return Sample{Unacked: 9 * t, Published: 10 * t, Delivered: 10 * t, Acked: t} }
	polled := func(at func(uint64) Sample, oldest time.Duration, p Polling) Facts {
		q := history(0, at)
		q.Oldest, q.Polling = oldest, &p
		return Facts{Queues: []Queue{q}}
	}
	consumed := func(at func(uint64) Sample, c Consumer) Facts {
		c.VHost, c.Queue = "/", "q"
		return Facts{Queues: []Queue{history(1, at)}, Consumers: []Consumer{c}}
	}
	exclusive := func(at func(uint64) Sample) Facts {
		q := history(0, at)
		q.Unread = true
		return Facts{Queues: []Queue{q}}
	}
	for name, tc := range map[string]struct {
		facts Facts
		want  string
	}{
		"a poller between polls":       {polled(growing, 50*s, Polling{Idle: 50 * s, Usual: 60 * s}), ""},
		"a poller has stopped":         {polled(still(3, 0), 40*s, Polling{Idle: 40 * s, Usual: 20 * s}), "no_consumers"},
		"a poller cannot keep up":      {polled(growing, 60*s, Polling{Idle: 15 * s, Usual: 20 * s}), "queue_growing"},
		"a poller's first job":         {polled(still(3, 1), 30*s, Polling{Idle: 30 * s, Held: 30 * s}), ""},
		"a poller's long job":          {polled(still(3, 1), 90*s, Polling{Idle: 90 * s, Held: 90 * s, Timeout: time.Hour}), ""},
		"a poller hangs":               {polled(still(3, 1), 50*s, Polling{Idle: 50 * s, Held: 50 * s, Usual: 15 * s}), "consumers_not_acknowledging"},
		"a poller never acknowledges":  {polled(still(0, 9), 50*s, Polling{Held: 50 * s, Usual: s}), "consumers_not_acknowledging"},
		"a task is not due":            {consumed(still(0, 1), Consumer{Held: 1, NotDue: 1}), ""},
		"more and more are not due":    {consumed(collecting, Consumer{Held: 540, NotDue: 539}), ""},
		"a leak beside such a task":    {consumed(collecting, Consumer{Held: 540, NotDue: 1}), "queue_growing"},
		"a hang beside such a task":    {consumed(still(0, 2), Consumer{Held: 2, NotDue: 1, Silent: 40 * s}), "consumers_not_acknowledging"},
		"such tasks fill the prefetch": {consumed(still(3, 1), Consumer{Held: 1, NotDue: 1}), "deliveries_stalled"},
		"an unread exclusive queue":    {exclusive(growing), ""},
		"one that grows without bound": {exclusive(large), "no_consumers"},
	} {
		if got := kinds(Diagnose(&tc.facts)); got != tc.want || (got != "" && !tc.facts.Queues[0].Troubled()) {
			t.Errorf("%s: found %q, want %q", name, got, tc.want)
		}
	}
}
