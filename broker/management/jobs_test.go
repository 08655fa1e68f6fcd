package management

import (
	"encoding/json"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/doctor"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// jobQueue declares a queue that n2 leads, so that its statistics travel between the nodes.
func (w *ledWorld) jobQueue(name string, args topology.Arguments) *topology.Queue {
	return w.declare(topology.Queue{VHost: "/", Name: name, Group: 1, Arguments: args})
}

// publishJobs publishes one message for each key, which is both its routing key and its ID.
func (w *ledWorld) publishJobs(q *topology.Queue, keys ...string) {
	var b queue.Builder
	for _, key := range keys {
		properties, err := (&wire.Properties{MessageID: key}).Append(nil)
		w.must(err)
		b.Add([]queue.ID{q.ID}, &queue.Message{RoutingKey: key, Properties: properties, TTL: queue.NoTTL})
	}
	g := w.led[q.Group]
	g.batch++
	g.engine.Publish(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, g.batch), func(_ queue.Result, err error) {
		if err != nil {
			w.t.Error(err)
		}
	})
	synctest.Wait()
}

var uniqueJobs = topology.Arguments{"x-message-deduplication": true, "x-deduplication-scope": "queued"}

func TestAnExportMarksTheStoredArgumentsThatADeclarationWouldRefuse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLedWorld(t)
		w.jobQueue("valid", uniqueJobs)
		w.jobQueue("invalid", topology.Arguments{"x-max-unacked": int64(0)})
		w.steps([]step{
			{`POST /api/definitions/%2F {"exchanges":[{"name":"x","arguments":{"x-deduplication-scope":"queued"},"unchecked_arguments":true}]}`, 204, ""},
			{"PUT /api/vhosts/copy", 201, ""},
		})
		if _, exact := w.do("GET /api/definitions?exact=true"); strings.Contains(exact, "unchecked_arguments") {
			t.Errorf("an exact export differs from those of earlier releases: %s", exact)
		}
		_, export := w.do("GET /api/definitions/%2F")
		if strings.Count(export, `"unchecked_arguments":true`) != 2 {
			t.Errorf("the export must mark one queue and one exchange: %s", export)
		}
		export = regexp.MustCompile(`"product_version":"[^"]*"`).ReplaceAllString(export, `"product_version":"0.6.0"`)
		w.steps([]step{
			{"POST /api/definitions/copy " + strings.ReplaceAll(export, `"unchecked_arguments":true`, `"unchecked_arguments":false`), 400, `"failed_count":2`},
			{"POST /api/definitions/copy " + export, 204, ""},
		})
	})
}

func TestQueuesShowTheirJobSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLedWorld(t)
		w.jobQueue("unique", uniqueJobs)
		w.jobQueue("window", topology.Arguments{"x-message-deduplication": true})
		w.jobQueue("idle", topology.Arguments{"x-fair-key": "routing-key", "x-max-unacked": int64(2)})
		fair := w.jobQueue("fair", topology.Arguments{"x-fair-key": "routing-key", "x-max-unacked": int64(1)})
		w.publishJobs(fair, "big", "big", "big", "big", "", "", "\xff")
		w.consume(fair, 5)
		synctest.Wait()
		const fields = "?columns=max_unacked,unacked_limit_reached,fair_key,fair_keys,messages_unscanned"
		for path, want := range map[string]string{
			"/unique?columns=deduplication": `{"deduplication":{"state":"on","scope":"queued","header":"x-deduplication-header"}}`,
			"/window?columns=deduplication": `{"deduplication":{"state":"on","scope":"window","ttl":3600000,"size":250000,"header":"x-deduplication-header"}}`,
			"/window" + fields:              `{}`,
			"/fair" + fields:                `{"max_unacked":1,"unacked_limit_reached":true,"fair_key":"routing-key","fair_keys":3,"messages_unscanned":0}`,
			"/idle" + fields:                `{"max_unacked":2,"unacked_limit_reached":false,"fair_key":"routing-key","fair_keys":0,"messages_unscanned":0}`,
			"/idle?columns=fair_backlogs":   `{"fair_backlogs":[]}`,
			"/fair?columns=fair_backlogs": `{"fair_backlogs":[{"key":"big","messages_ready":3,"messages_unacknowledged":1},` +
				`{"key":"","messages_ready":2,"messages_unacknowledged":0},{"key":"\ufffd","messages_ready":1,"messages_unacknowledged":0}]}`,
		} {
			var got, wanted any
			_, body := w.do("GET /api/queues/%2F" + path)
			w.must(json.Unmarshal([]byte(body), &got))
			w.must(json.Unmarshal([]byte(want), &wanted))
			if !reflect.DeepEqual(got, wanted) {
				t.Errorf("%s\nis   %s\nwant %s", path, body, want)
			}
		}
		w.steps([]step{
			{"GET /api/queues?page=1&page_size=1&sort=fair_keys&sort_reverse=true&columns=name", 200, `[{"name":"fair"}]`},
			{"GET /api/queues?page=1&page_size=1&sort=max_unacked&columns=name", 200, `[{"name":"fair"}]`},
		})
	})
}

func TestFairKeysAreShownOnlyToUsersWhoMayReadTheMessages(t *testing.T) {
	w := newWorld(t)
	w.addUser("reader", "management", "/")
	w.addUser("boss", "administrator", "/")
	w.addUser("writer", "administrator")
	w.permissions = append(w.permissions, auth.Permission{User: "writer", VHost: "/", Configure: ".*", Write: ".*", Read: "^other$"})
	for name, owner := range map[string]string{"shared": "", "exclusive": "c1"} {
		r, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{
			VHost: "/", Name: name, Exclusive: owner != "", Owner: owner, Arguments: topology.Arguments{"x-fair-key": "routing-key"},
		}})
		if err != nil {
			t.Fatal(err)
		}
		q := w.figures(r.Queue.ID, new(stats.Ranges))
		q.Jobs, q.FairBacklogs = &leader.JobStats{FairKey: "routing-key", FairKeys: 1}, []leader.KeyBacklog{{Key: "secret", Ready: 1}}
		w.all = append(w.all, q)
	}
	for path, readers := range map[string][]string{"/shared": {"reader", "boss"}, "/exclusive": {"boss"}, "": nil} {
		for _, user := range []string{"reader", "boss", "writer"} {
			body := w.as(user, "GET /api/queues/%2F"+path).Body.String()
			if !strings.Contains(body, `"fair_keys":1`) || strings.Contains(body, "secret") != slices.Contains(readers, user) {
				t.Errorf("%s gets %s for %q, but only %v may see the key", user, body, path, readers)
			}
		}
	}
}

// queueFindings returns the report's findings about queues as "queue kind cause", sorted.
func (w *world) queueFindings() (found []string) {
	w.t.Helper()
	var report doctor.Report
	if _, body := w.do("GET /api/warren/stuck"); json.Unmarshal([]byte(body), &report) != nil {
		w.t.Fatal(body)
	}
	for _, f := range report.Findings {
		if f.Queue != "" {
			found = append(found, strings.TrimSpace(f.Queue+" "+f.Kind+" "+f.Cause))
		}
	}
	slices.Sort(found)
	return found
}

func TestDoctorNamesTheJobSettingsThatHoldQueuesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLedWorld(t)
		w.steps([]step{{`PUT /api/policies/%2F/p {"pattern":"^grouped$","definition":{"fair-key":"correlation-id"}}`, 201, ""}})
		stuck, waiting, working := w.jobQueue("stuck", uniqueJobs), w.jobQueue("waiting", uniqueJobs), w.jobQueue("working", uniqueJobs)
		limited, grouped := w.jobQueue("limited", topology.Arguments{"x-max-unacked": int64(1)}), w.jobQueue("grouped", topology.Arguments{"x-group-key": "routing-key"})
		w.publishJobs(waiting, "a", "b", "b")
		time.Sleep(2 * time.Second)
		w.publishJobs(waiting, "a")
		w.request(waiting, leader.Get{Sub: 99, Queue: waiting.ID, NoAck: true}) // the duplicates precede this removal, so they do not count
		w.publishJobs(limited, slices.Repeat([]string{"a"}, 100)...)
		w.publishJobs(grouped, slices.Repeat([]string{"a"}, 100)...)
		subs := make(map[*topology.Queue]uint64)
		for _, q := range []*topology.Queue{working, limited, grouped} {
			subs[q] = w.consume(q, 2)
		}
		for seq := uint64(1); seq <= 30; seq++ {
			w.publishJobs(stuck, "a")
			w.publishJobs(working, "a", "a")
			time.Sleep(time.Second)
			for q, sub := range subs {
				w.request(q, leader.Settle{Sub: sub, Queue: q.ID, Answer: leader.Ack, Spans: []leader.Span{{First: seq, Last: seq}}})
				w.request(q, leader.Credit{Sub: sub, Messages: 1})
			}
			synctest.Wait()
		}
		want := []string{
			"grouped fairness_limited group_key", "limited unacked_limit_reached",
			"stuck no_consumers", "stuck unique_jobs_blocked stuck_jobs", "waiting no_consumers",
		}
		if got := w.queueFindings(); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}

		w.lead(1, "n1")
		time.Sleep(30 * time.Second)
		w.publishJobs(waiting, "b")
		got := slices.DeleteFunc(w.queueFindings(), func(f string) bool { return !strings.Contains(f, "unique_jobs_blocked") })
		if want := []string{"waiting unique_jobs_blocked stuck_jobs"}; !slices.Equal(got, want) {
			t.Errorf("under a new leader: got %q, want %q", got, want)
		}
	})
}

func TestDoctorNotesTheQueuesThatDropCopiesOfRunningJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLedWorld(t)
		waiting := topology.Arguments{"x-message-deduplication": true, "x-deduplication-scope": "waiting"}
		for q, id := range map[*topology.Queue]string{w.jobQueue("retry", uniqueJobs): "a", w.jobQueue("ready", uniqueJobs): "b", w.jobQueue("waiting", waiting): "a"} {
			w.publishJobs(q, "a", "b")
			sub := w.consume(q, 1)
			time.Sleep(time.Second)
			w.publishJobs(q, id, id)
			w.request(q, leader.Settle{Sub: sub, Queue: q.ID, Answer: leader.Ack, Spans: []leader.Span{{First: 1, Last: 1}}})
			w.request(q, leader.Get{Sub: 99 + sub, Queue: q.ID, NoAck: true}) // the note must outlast the queue's messages
		}
		noted := func() (notes []string) {
			var report doctor.Report
			if _, body := w.do("GET /api/warren/stuck"); json.Unmarshal([]byte(body), &report) != nil {
				t.Fatal(body)
			}
			return slices.DeleteFunc(report.Notes, func(n string) bool { return !strings.Contains(n, "running job") })
		}
		time.Sleep(2 * time.Second)
		if notes := noted(); len(notes) != 1 || !strings.Contains(notes[0], `"retry"`) {
			t.Errorf("the notes are %q", notes)
		}
		time.Sleep(time.Hour)
		if notes := noted(); len(notes) > 0 {
			t.Errorf("after an hour, the notes are %q", notes)
		}
	})
}

// Scheduled jobs hold IDs without being a backlog, and the windows of other queues count toward the limit of their queue group.
func TestDoctorCountsTheIDsOfAQueueGroup(t *testing.T) {
	w := newWorld(t)
	for _, c := range []struct {
		name       string
		group, ids uint64
		jobs       *leader.JobStats
	}{{"windows", 1, 18_000_000, nil}, {"crowded", 1, 500, &leader.JobStats{Unique: true}}, {"alone", 2, 500, &leader.JobStats{Unique: true}}} {
		r, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: c.name, Durable: true, Group: c.group}})
		if err != nil {
			t.Fatal(err)
		}
		q := observe.Queue{Figures: leader.Figures{Queue: r.Queue.ID, DeduplicationIDs: c.ids, Jobs: c.jobs}}
		q.Sampled.Samples = slices.Repeat([][]uint64{make([]uint64, doctor.Window+1)}, len(stats.QueueSchema))
		w.all = append(w.all, q)
	}
	if got, want := w.queueFindings(), []string{"crowded unique_jobs_blocked id_limit"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
