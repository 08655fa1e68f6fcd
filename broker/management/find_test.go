package management

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/broker/removal"
)

// findWorld is a ledWorld whose nodes can search. Node n2 leads the queue "orders".
type findWorld struct {
	*ledWorld
	orders *topology.Queue
	record *removal.Record // n2's
}

func newFindWorld(t testing.TB) *findWorld {
	w := &findWorld{ledWorld: newLedWorld(t)}
	for _, name := range []string{"n1", "n2"} {
		w.record = removal.New(removal.MaxBytes, time.Now)
		w.reconfigure(name, func(c *Config) {
			c.Engines, c.Removals = func() map[uint64]*leader.Engine { return w.engines(name) }, w.record
		})
	}
	w.orders = w.declare(topology.Queue{VHost: "/", Name: "orders", Group: 1})
	return w
}

func (w *findWorld) reconfigure(node string, change func(*Config)) {
	cfg := w.servers[node].cfg
	change(&cfg)
	s, err := New(cfg)
	w.must(err)
	w.servers[node] = s
	w.server = w.servers["n1"]
}

func (w *findWorld) message(id string) *queue.Message {
	p := wire.Properties{MessageID: id, CorrelationID: "all"}
	properties, err := p.Append(nil)
	w.must(err)
	return &queue.Message{RoutingKey: "key", Properties: properties, Body: []byte("a small message"), TTL: queue.NoTTL}
}

// store publishes messages with the IDs m0, m1 and so on.
func (w *findWorld) store(q *topology.Queue, count int) {
	g := w.led[q.Group]
	for first := 0; first < count; first += 1000 {
		var b queue.Builder
		for i := first; i < min(first+1000, count); i++ {
			b.Add([]queue.ID{q.ID}, w.message(fmt.Sprint("m", i)))
		}
		g.batch++
		done := make(chan error, 1)
		g.engine.Publish(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, g.batch), func(_ queue.Result, err error) { done <- err })
		w.must(<-done)
	}
}

const findPath = "/api/warren/messages/%2F?"

// finds checks that the result of a search contains the given texts.
func (w *findWorld) finds(query string, texts ...string) {
	w.t.Helper()
	code, body := w.do("GET " + findPath + query)
	for _, text := range texts {
		if code != http.StatusOK || !strings.Contains(body, text) {
			w.t.Errorf("%s: %d %.2000s\nwant %s", query, code, body, text)
		}
	}
}

func inFindWorld(t *testing.T, name string, f func(*testing.T, *findWorld)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { f(t, newFindWorld(t)) }) })
}

func TestFindLocatesStoredMessages(t *testing.T) {
	inFindWorld(t, "only matches cross the network", func(t *testing.T, w *findWorld) {
		w.store(w.orders, 3000)
		w.said.Store(0)
		w.finds("message_id=m2999", `"found":true,"complete":true`, `"state":"ready"`, `"number":3000`, "ready in orders, published at 00:00:00 UTC")
		if sent := w.said.Load(); sent > 30_000 {
			t.Errorf("the nodes exchanged %d bytes", sent)
		}
		w.finds("message_id=m1&correlation_id=other", `"found":false,"complete":true`, "acknowledged, never published", `"queues_searched":1`)
	})
	inFindWorld(t, "a consumer holds the message", func(_ *testing.T, w *findWorld) {
		w.store(w.orders, 2)
		w.request(w.orders, leader.Subscribe{Sub: 1, Queue: w.orders.ID, Consumer: leader.Consumer{Tag: "worker", Messages: 1, Bytes: 1 << 20}})
		synctest.Wait()
		w.finds("message_id=m0", "unacknowledged in orders; consumer worker on node")
	})
	inFindWorld(t, "a retry delay outlasts its leader", func(_ *testing.T, w *findWorld) {
		q := w.declare(topology.Queue{VHost: "/", Name: "retrying", Group: 2, Arguments: topology.Arguments{
			"x-delayed-retry-type": "all", "x-delayed-retry-min": int64(60_000),
		}})
		w.store(q, 1)
		sub := w.consume(q, 1)
		time.Sleep(time.Second)
		w.request(q, leader.Cancel{Sub: sub})
		w.request(q, leader.Release{Sub: sub})
		time.Sleep(time.Second)
		w.finds("message_id=m0", `"state":"waiting_for_retry"`)
		w.lead(2, "n2")
		w.finds("message_id=m0", `"state":"waiting_for_retry"`)
	})
	inFindWorld(t, "a slow search continues over several rounds and a leader change", func(t *testing.T, w *findWorld) {
		w.store(w.orders, 90)
		w.disk.takes.Store(int64(40 * time.Millisecond))
		time.AfterFunc(1500*time.Millisecond, func() { w.lead(1, "n1") })
		_, body := w.do("GET " + findPath + "correlation_id=all")
		var result struct {
			Complete  bool
			Locations []struct{ Number int }
		}
		w.must(json.Unmarshal([]byte(body), &result))
		if !result.Complete || len(result.Locations) != 90 || len(slices.Compact(result.Locations)) != 90 {
			t.Errorf("want each of 90 messages once: %s", body)
		}
	})
}

func TestFindSaysWhyItIsIncomplete(t *testing.T) {
	const incomplete = `"complete":false`
	inFindWorld(t, "node down", func(_ *testing.T, w *findWorld) {
		w.silent = "n2"
		w.finds("message_id=m0", incomplete, "node n2 did not respond", "no leader was available to search orders", "may still exist")
	})
	inFindWorld(t, "older release", func(_ *testing.T, w *findWorld) {
		w.reconfigure("n1", func(c *Config) { c.Clients = withoutSearch{w.ledWorld} })
		w.finds("message_id=m0", incomplete, "node n2 runs an older release")
	})
	inFindWorld(t, "restart", func(_ *testing.T, w *findWorld) {
		w.reconfigure("n2", func(c *Config) { c.Restarted = true })
		w.finds("message_id=m0", incomplete, "node n2 restarted at 00:00:00 UTC")
		time.Sleep(61 * time.Minute)
		w.finds("message_id=m0", `"complete":true`, "before the record begins (00:00:00 UTC)")
	})
	inFindWorld(t, "timeout", func(_ *testing.T, w *findWorld) {
		w.store(w.orders, 1000)
		w.disk.takes.Store(int64(100 * time.Millisecond))
		w.finds("message_id=m999", incomplete, "the time limit was reached before the end of orders")
	})
	inFindWorld(t, "limit", func(_ *testing.T, w *findWorld) {
		w.store(w.orders, 100)
		w.finds("correlation_id=all", `"complete":true`, "Found 100 stored messages.")
		w.store(w.orders, 1)
		w.finds("correlation_id=all", incomplete, "Found 100 stored messages.", "more than 100 stored messages match")
	})
	inFindWorld(t, "read error", func(_ *testing.T, w *findWorld) {
		w.store(w.orders, 1)
		synctest.Wait()
		w.disk.broken.Store(true)
		w.finds("message_id=m0", incomplete, "the search of orders failed: read message 1: the disk is broken")
	})
	inFindWorld(t, "gap in the record", func(_ *testing.T, w *findWorld) {
		w.record.AddGap("/", time.Now(), removal.Cause{Queue: "orders", Action: removal.Discarded, Reason: "purged"}, 7)
		w.finds("message_id=m0", incomplete, "did not record the IDs of 7 messages")
		w.finds("message_id=m0&queue=gone", `"complete":true`, "The queue gone does not exist")
	})
}

// withoutSearch makes n2 ignore the queries of a search, as an older release does.
type withoutSearch struct{ *ledWorld }

func (w withoutSearch) AskAll(ctx context.Context, question []byte) [][]byte {
	if strings.Contains(string(question), "find in ") {
		return [][]byte{w.servers["n1"].Answer(ctx, question), nil}
	}
	return w.ledWorld.AskAll(ctx, question)
}

func TestFindExplainsRemovals(t *testing.T) {
	inFindWorld(t, "sentences", func(_ *testing.T, w *findWorld) {
		for want, c := range map[string]removal.Cause{
			"expired in orders at 00:00:00 UTC; the queue has no dead-letter exchange": {Queue: "orders", Action: removal.Discarded, Reason: "expired"},
			`purged from orders at 00:00:00 UTC"`:                                      {Queue: "orders", Action: removal.Discarded, Reason: "purged"},
			"removed from orders at 00:00:00 UTC (new)":                                {Queue: "orders", Action: removal.Discarded, Reason: "new"},
			"the queue was full and rejected the publish":                              {Queue: "orders", Action: removal.NotStored, Reason: removal.ReasonRefused},
			"not routed by the default exchange at 00:00:00 UTC; no queue matched":     {Action: removal.NotRouted, Reason: removal.ReasonUnroutable},
			"dead-lettered to exchange dlx and then dropped, because that exchange is missing": {
				Queue: "orders", Action: removal.DeadLettered, Reason: "rejected", DeadLetterExchange: "dlx", Outcome: "no_target",
			},
		} {
			w.record.Add("/", time.Now(), c, w.message("m"))
			w.finds("message_id=m", want, `"found":true`)
		}
	})
}

func TestFindShowsOnlyWhatTheCallerMayRead(t *testing.T) {
	inFindWorld(t, "permissions", func(t *testing.T, w *findWorld) {
		w.addCaller("reader", "management", "/")
		w.permissions[len(w.permissions)-1] = auth.Permission{User: "reader", VHost: "/", Read: "^orders$"}
		w.store(w.orders, 1)
		w.store(w.declare(topology.Queue{VHost: "/", Name: "secret", Group: 2}), 1)
		w.record.Add("/", time.Now(), removal.Cause{Queue: "orders", Action: removal.Discarded, Reason: "expired"}, w.message("m0"))
		time.Sleep(time.Second)
		for range 150 { // enough to crowd out the entry above
			w.record.Add("/", time.Now(), removal.Cause{Queue: "secret", Action: removal.Discarded, Reason: "expired"}, w.message("m0"))
		}
		w.record.Add("/", time.Now(), removal.Cause{UnroutedBy: "secret-x", Action: removal.NotRouted}, w.message("m0"))
		w.record.Add("other", time.Now(), removal.Cause{Queue: "orders", Action: removal.Discarded, Reason: "secret"}, w.message("m0"))
		w.record.AddGap("/", time.Now(), removal.Cause{Queue: "secret", Action: removal.Discarded, Reason: "purged"}, 7)

		_, body := w.call("reader", http.MethodGet, findPath+"message_id=m0", "")
		if strings.Contains(body, "secret") || !strings.Contains(body, `"complete":true,"summary":"Found 1 stored message and 1 recorded removal."`) {
			t.Errorf("the reader got %s", body)
		}
		if code, body := w.call("reader", http.MethodGet, findPath+"message_id=m0&queue=secret", ""); code != http.StatusUnauthorized {
			t.Errorf("a search of an unreadable queue: %d %s", code, body)
		}
		w.finds("message_id=m0", "ready in secret", "secret-x", "more than 100 removals match")
	})
	for name, c := range map[string]struct {
		cause   removal.Cause
		key     string
		visible bool
	}{
		"a permitted topic":                 {removal.Cause{UnroutedBy: "amq.topic", Action: removal.NotRouted}, "mine.a", true},
		"a forbidden topic":                 {removal.Cause{UnroutedBy: "amq.topic", Action: removal.NotRouted}, "theirs.a", false},
		"a direct exchange":                 {removal.Cause{UnroutedBy: "amq.direct", Action: removal.NotRouted}, "theirs.a", true},
		"sent to a readable queue":          {removal.Cause{Action: removal.NotRouted}, "mine", true},
		"sent to an unreadable queue":       {removal.Cause{Action: removal.NotRouted}, "theirs", false},
		"a late reply to another client":    {removal.Cause{Action: removal.NotRouted}, "amq.gen-1", false},
		"a deleted queue":                   {removal.Cause{Queue: "mine", Action: removal.Discarded}, "key", true},
		"a deleted queue of another client": {removal.Cause{Queue: "amq.gen-1", Action: removal.Discarded}, "key", false},
	} {
		inFindWorld(t, name, func(t *testing.T, w *findWorld) {
			w.addCaller("reader", "management", "/")
			w.permissions[len(w.permissions)-1] = auth.Permission{User: "reader", VHost: "/", Read: `^(amq\.|mine)`}
			w.topics = []auth.TopicPermission{{User: "reader", VHost: "/", Exchange: "amq.topic", Read: "^mine"}}
			m := w.message("m0")
			m.RoutingKey = c.key
			w.record.Add("/", time.Now(), c.cause, m)
			_, body := w.call("reader", http.MethodGet, findPath+"message_id=m0", "")
			if !strings.Contains(body, fmt.Sprintf(`"found":%t`, c.visible)) {
				t.Errorf("the reader got %s", body)
			}
			w.finds("message_id=m0", `"found":true`)
		})
	}
}

func TestFindLimitsItsWork(t *testing.T) {
	inFindWorld(t, "bad input", func(_ *testing.T, w *findWorld) {
		w.steps([]step{
			{"GET " + findPath + "queue=orders", 400, "give message_id"},
			{"GET " + findPath + "message_id=&correlation_id=c", 400, "must not be empty"},
			{"GET " + findPath + "header=name", 400, "name=value"},
			{"GET /api/warren/messages/none?message_id=m", 404, objectNotFound},
		})
	})
	inFindWorld(t, "concurrent searches, and clients that go away", func(t *testing.T, w *findWorld) {
		w.store(w.orders, 1000)
		w.disk.takes.Store(int64(10 * time.Millisecond))
		ctx, leave := context.WithCancel(t.Context())
		for range 4 {
			go w.server.Operator().ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, findPath+"message_id=x", nil))
		}
		synctest.Wait()
		w.steps([]step{{"GET " + findPath + "message_id=x", 429, "already running 4 searches"}})
		leave()
		time.Sleep(time.Second)
		if reads := w.disk.reads.Load(); reads > 5 {
			t.Errorf("%d messages were read, although the clients left at once", reads)
		}
		w.disk.takes.Store(0)
		w.finds("message_id=m999", `"found":true`)
	})
}

// BenchmarkFindInAMillionMessages searches through another node. The messages are in memory, so the result excludes disk reads.
func BenchmarkFindInAMillionMessages(b *testing.B) {
	w := newFindWorld(b)
	w.store(w.orders, 1_000_000)
	for b.Loop() {
		w.finds("message_id=m999999", `"found":true,"complete":true`)
	}
}
