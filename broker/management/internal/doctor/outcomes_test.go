package doctor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/broker/policy"
)

func refused(kind refusal.Kind, reason refusal.Reason, queue string, n uint64, age time.Duration) Refusal {
	return Refusal{Entry: refusal.Entry{Key: refusal.Key{Kind: kind, Reason: reason, VHost: "/", Queue: queue}, Count: n, Began: age, Age: age}}
}

func TestOutcomeFindings(t *testing.T) {
	const s = time.Second
	var scattered []Refusal
	for i := range variedRepeats {
		scattered = append(scattered, refused(refusal.Request, refusal.AccessRefused, fmt.Sprint(i), 1, 0))
	}
	once := refused(refusal.Request, refusal.NotFound, "q", 1, 0)
	worker := func(c Consumer) Consumer { c.VHost, c.Queue = "/", "q"; return c }
	hung, rejecting := worker(Consumer{Held: 50, Silent: 21 * s, Usual: s, Client: Client{Prefetch: 50}}), worker(Consumer{Refused: 11})
	stuck := history(1, func(uint64) Sample { return Sample{Ready: 3, Unacked: 1} })
	unserved := history(0, func(uint64) Sample { return Sample{Ready: 3} })
	parked, filling := unserved, history(0, func(t uint64) Sample { return Sample{Ready: t, Published: t} })
	parked.DeadLettersOf, filling.DeadLettersOf, filling.Name = "other", "q", "dlq"
	skipped := refused(refusal.Delivery, refusal.Retention, "q", 1, 0)
	skipped.Name = "n"
	behind := []Overtaken{{VHost: skipped.VHost, Stream: "q", Name: "n", Missed: 5, Connected: true}}
	shovel := func(cause string) []Link {
		return []Link{{VHost: "/", Name: "s", Shovel: true, Queue: "q", Cause: cause}}
	}
	for name, tc := range map[string]struct {
		facts Facts
		want  string
	}{
		"one refused message":      {Facts{Refusals: []Refusal{refused(refusal.Publish, refusal.QueueFull, "q", 1, 59*s)}}, "publishes_refused:queue_full"},
		"nacks of a past failover": {Facts{Refusals: []Refusal{refused(refusal.Publish, refusal.Unavailable, "", 99, 11*s)}}, ""},
		"unroutable and returned": {
			Facts{Refusals: []Refusal{refused(refusal.Publish, refusal.Unroutable, "", 1, 0), refused(refusal.Publish, refusal.Returned, "", 1, 0)}},
			"unroutable_messages",
		},
		"two failed requests":      {Facts{Refusals: []Refusal{once, once}}, ""},
		"one on each of 3 nodes":   {Facts{Refusals: []Refusal{once, once, once}}, "clients_refused:not_found"},
		"a new name each time":     {Facts{Refusals: scattered}, "clients_refused:access_refused"},
		"overtaken while reading":  {Facts{Refusals: []Refusal{refused(refusal.Delivery, refusal.Retention, "q", 1, 0)}}, "messages_skipped:retention"},
		"overtaken while offline":  {Facts{Overtaken: []Overtaken{{Stream: "q", Missed: 368}}}, "messages_skipped:retention"},
		"overtaken once more":      {Facts{Refusals: []Refusal{skipped}, Overtaken: behind}, "messages_skipped:retention"},
		"a shortened window":       {Facts{Queues: []Queue{{Name: "q", WindowLimit: 100}}}, "deduplication_shortened"},
		"an unfinished copy":       {Facts{Queues: []Queue{{Name: "q", Copying: true}}}, "stream_copy_unfinished"},
		"one hung worker":          {Facts{Consumers: []Consumer{hung}}, "consumers_not_acknowledging"},
		"all workers hang":         {Facts{Consumers: []Consumer{hung}, Queues: []Queue{stuck}}, "consumers_not_acknowledging"},
		"long jobs":                {Facts{Consumers: []Consumer{hung, worker(Consumer{Usual: 30 * s})}, Queues: []Queue{stuck}}, ""},
		"first batch":              {Facts{Consumers: []Consumer{worker(Consumer{Held: 50, Silent: 31 * s, Client: Client{Prefetch: 50}})}, Queues: []Queue{stuck}}, ""},
		"batch that fills slowly":  {Facts{Consumers: []Consumer{worker(Consumer{Held: 5, Silent: 31 * s, Usual: s})}, Queues: []Queue{stuck}}, ""},
		"never acknowledges":       {Facts{Consumers: []Consumer{worker(Consumer{Held: 5, Silent: 35 * s})}}, "consumers_not_acknowledging"},
		"consumer timeout":         {Facts{Refusals: []Refusal{refused(refusal.Request, refusal.AckTimeout, "q", 1, 59*s)}}, "clients_refused:ack_timeout"},
		"past consumer timeout":    {Facts{Refusals: []Refusal{refused(refusal.Request, refusal.AckTimeout, "q", 1, 60*s)}}, ""},
		"long consumer timeout":    {Facts{Consumers: []Consumer{worker(Consumer{Held: 1, Silent: 50 * s, Timeout: time.Hour})}, Queues: []Queue{stuck}}, ""},
		"batched acks of a stream": {Facts{Consumers: []Consumer{worker(Consumer{Held: 5, Silent: time.Hour, Stream: true, Client: Client{Prefetch: 9}})}}, ""},
		"rejects everything":       {Facts{Consumers: []Consumer{rejecting}, Queues: []Queue{filling}}, "consumer_rejecting"},
		"rejects some":             {Facts{Queues: []Queue{filling}}, "dead_letters_accumulating"},
		"old dead letters":         {Facts{Queues: []Queue{parked}}, ""},
		"retry loop":               {Facts{Consumers: []Consumer{rejecting}, Refusals: []Refusal{refused(refusal.Retry, refusal.Rejected, "q", 1, 0)}}, "dead_letter_loop"},
		"failed shovel":            {Facts{Links: shovel(LinkFailed), Queues: []Queue{unserved}}, "link_failing:failed"},
		"paused shovel":            {Facts{Links: shovel(LinkPaused)}, ""},
		"paused with a backlog":    {Facts{Links: shovel(LinkPaused), Queues: []Queue{unserved}}, "link_failing:paused"},
	} {
		r := Diagnose(&tc.facts)
		if got := kinds(r); got != tc.want {
			t.Errorf("%s: found %q, want %q", name, got, tc.want)
		}
		for _, f := range r.Findings {
			if err := policy.Check(&policy.Policy{Definition: map[string]any{policy.SilenceKey: []any{f.Kind}}}, false); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		tc.facts.SilencedBy = func(*Finding) string { return "quiet" }
		if silent := Diagnose(&tc.facts); len(silent.Findings) != 0 || len(silent.Silenced) != len(r.Findings) || silent.Verdict != Diagnose(new(Facts)).Verdict {
			t.Errorf("%s, silenced: %+v", name, silent)
		}
	}
}

func TestAQueueWithoutConsumersNamesTheConsumerTimeout(t *testing.T) {
	for queue, want := range map[string]bool{"q": true, "other": false} {
		r := Diagnose(&Facts{
			Queues:   []Queue{history(0, func(uint64) Sample { return Sample{Ready: 3} })},
			Refusals: []Refusal{refused(refusal.Request, refusal.AckTimeout, queue, 1, 5*time.Minute)},
		})
		if kinds(r) != "no_consumers" || strings.Contains(r.Findings[0].Evidence[0], "consumer timeout 300 s ago") != want {
			t.Errorf("after a timeout in queue %q: %+v", queue, r)
		}
	}
}
