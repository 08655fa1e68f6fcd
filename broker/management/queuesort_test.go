//go:build system

package management

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http/httptest"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/testtier"
)

var orderSeed = flag.Uint64("seed", 0, "of the random changes to queues; 0: any")

func seeded(t *testing.T) *rand.Rand {
	seed := *orderSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("seed %d", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

// shaker makes random changes to a test fixture.
type shaker struct {
	*ledWorld
	rng      *rand.Rand
	queues   []*topology.Queue
	consumed map[*topology.Queue][]uint64 // subscription IDs by queue
}

func (s *shaker) add() {
	q := topology.Queue{VHost: []string{"/", "/", "v"}[s.rng.IntN(3)], Name: fmt.Sprintf("%c%02d", 'a'+s.rng.IntN(3), s.rng.IntN(60)), Group: 1 + s.rng.Uint64N(ledGroups)}
	q.Arguments = []topology.Arguments{nil, nil, {"x-queue-type": "quorum"}, {"x-message-ttl": int64(4000)}, {"x-max-length": int64(3)}}[s.rng.IntN(5)]
	if s.top.Queue(q.VHost, q.Name) == nil {
		s.queues = append(s.queues, s.declare(q))
	}
}

// shake makes one random change to one of a few queues. The other queues stay idle.
func (s *shaker) shake() {
	ctx, at := s.t.Context(), s.rng.IntN(25)
	q := s.queues[at]
	engine, subs := s.led[q.Group].engine, append(s.consumed[q], 0)
	sub := subs[s.rng.IntN(len(subs))]
	switch n := s.rng.IntN(100); {
	case n < 20:
		s.publish(q, 1+s.rng.IntN(4))
	case n < 32:
		s.consumed[q] = append(s.consumed[q], s.consume(q, s.rng.IntN(4)))
	case n < 46:
		all := []leader.Span{{First: 1, Last: 1 << 20}}
		s.request(q, leader.Settle{Sub: sub, Queue: q.ID, Answer: leader.Ack + leader.Outcome(s.rng.IntN(5)), Spans: all})
	case n < 58:
		s.request(q, []leader.Request{leader.Cancel{Sub: sub}, leader.Release{Sub: sub}, leader.Credit{Sub: sub, Messages: 2}}[n%3])
	case n < 62:
		s.subs++
		s.request(q, leader.Get{Sub: s.subs, Queue: q.ID, NoAck: n%2 == 0})
	case n < 64:
		_, err := engine.Purge(ctx, q.ID)
		s.must(err)
	case n < 70:
		s.add()
	case n < 73:
		_, err := s.Apply(ctx, topology.DeleteQueue{VHost: q.VHost, Name: q.Name})
		s.must(err)
		s.must(engine.Forget(ctx, q.ID))
		s.queues = slices.Delete(s.queues, at, at+1)
		if n == 70 { // declare a new queue with the same name
			s.queues = append(s.queues, s.declare(topology.Queue{VHost: q.VHost, Name: q.Name, Group: 1}))
		}
	case n < 75:
		s.do(fmt.Sprintf(`PUT /api/policies/%%2F/p%d {"pattern":"%d$","definition":{"max-length":%d}}`, s.rng.IntN(3), s.rng.IntN(10), s.rng.IntN(9)))
	case n < 76:
		s.do(fmt.Sprintf("DELETE /api/policies/%%2F/p%d", s.rng.IntN(3)))
	case n < 78:
		revised := *s.top.QueueByID(q.ID)
		revised.Arguments = topology.Arguments{"x-queue-type": q.Type(), "x-max-length": int64(1 + s.rng.IntN(9))}
		_, err := s.Apply(ctx, topology.ReviseQueue{Queue: revised})
		s.must(err)
	case n < 80:
		s.lead(q.Group, fmt.Sprint("n", 1+s.rng.IntN(2)))
	case n < 83:
		s.silent = []string{"n2", "", ""}[s.rng.IntN(3)]
	case n < 84:
		s.server.cfg.Observer.Forget(ctx)
	case n < 85:
		restored, err := topology.RestoreTopology(s.top.AppendSnapshot(nil))
		s.must(err)
		s.top = restored
	case n < 87:
		s.do("GET /api/overview") // triggers extra sampling
	default:
		time.Sleep(time.Duration(s.rng.IntN(3000)) * time.Millisecond)
	}
	synctest.Wait()
}

// statisticColumns returns the names of all statistics that a list can be sorted by.
func statisticColumns() []string {
	names := slices.Collect(maps.Keys(api.FieldsOf(reflect.TypeFor[queueJSON]())))
	names = append(names, "message_stats.disk_writes")
	for _, c := range stats.QueueSchema {
		names = append(names, "message_stats."+c.Name)
	}
	for _, name := range names {
		names = append(names, name+"_details.rate", name+"_details.avg", name+"_details.avg_rate")
	}
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool {
		_, ok := nodequery.LookupColumn(name, new(stats.Ranges))
		return !ok
	})
}

// After any changes, a page has the same order as the unpaged list. That list is sorted by its displayed values.
func TestPagesMatchTheListAfterRandomChanges(t *testing.T) {
	rng := seeded(t)
	columns := append(statisticColumns(), "vhost", "policy", "type", "node", "state", "arguments.x-max-length", "effective_policy_definition.max-length")
	columns = slices.DeleteFunc(columns, func(c string) bool { return strings.Contains(c, "_ram") }) // the test has no transient queues
	rng.Shuffle(len(columns), func(i, j int) { columns[i], columns[j] = columns[j], columns[i] })
	for some := range slices.Chunk(columns, maxSnapshots) {
		synctest.Test(t, func(t *testing.T) {
			s := &shaker{ledWorld: newLedWorld(t), rng: rng, consumed: make(map[*topology.Queue][]uint64)}
			s.do("PUT /api/vhosts/v")
			for len(s.queues) < 80 {
				s.add()
			}
			paths, filters := make([]string, len(some)), make([]string, len(some))
			for i, column := range some {
				paths[i], filters[i] = "GET /api/queues"+[]string{"", "/%2F"}[rng.IntN(2)]+"?columns=vhost,name&sort="+column, []string{"", "", "^[ab]"}[rng.IntN(3)]
				if c, _ := nodequery.LookupColumn(column, new(stats.Ranges)); c.Averages() {
					paths[i] += fmt.Sprintf("&lengths_age=%d&lengths_incr=%d&msg_rates_age=%d&msg_rates_incr=%d", 1+rng.IntN(20), 1+rng.IntN(4), 1+rng.IntN(20), 1+rng.IntN(4))
				}
			}
			for step := range testtier.Size(10, 60) {
				for range 1 + rng.IntN(5) {
					s.shake()
				}
				for i := range some {
					if rng.IntN(3) == 0 {
						s.comparePage(step, fmt.Sprintf("%s&sort_reverse=%v", paths[i], rng.IntN(2) == 0), filters[i])
					}
				}
			}
		})
	}
}

type listed struct{ VHost, Name string }

// byHeads computes the expected order by first-message timestamp. The test cannot compare pages with the server's unpaged list, because for
// this column both come from the same cache.
func (w *ledWorld) byHeads(path string) (names []listed) {
	type stamped struct {
		listed
		Stamp any `json:"head_message_timestamp"`
	}
	var all []stamped
	list, _, _ := strings.Cut(path, "?")
	_, body := w.do(list + "?columns=vhost,name," + nodequery.HeadColumn)
	w.must(json.Unmarshal([]byte(body), &all))
	for _, q := range api.Sorted(all, func(q stamped) api.SortKey { return api.KeyOf(q.Stamp) }, api.SortKey.Compare) {
		names = append(names, q.listed)
	}
	if strings.Contains(path, "sort_reverse=true") {
		slices.Reverse(names)
	}
	return names
}

// lacksAverage reports whether the path sorts by an average that some queue does not have, because none of its samples is known.
func (s *shaker) lacksAverage(path string) bool {
	_, sort, _ := strings.Cut(path, "sort=")
	sort, _, _ = strings.Cut(sort, "&")
	if !strings.Contains(sort, ".avg") {
		return false
	}
	_, body := s.do(strings.Replace(path, "columns=vhost,name", "columns=name,"+sort, 1))
	return strings.Count(body, `"avg`) < strings.Count(body, `"name"`)
}

func (s *shaker) comparePage(step int, path, filter string) {
	var want []listed
	switch {
	case s.silent == "" && strings.Contains(path, nodequery.HeadColumn):
		want = s.byHeads(path)
	case s.silent == "" && !s.lacksAverage(path):
		_, body := s.do(path)
		s.must(json.Unmarshal([]byte(body), &want))
	default: // compare with an uncached page, because an unpaged list sorts the queues without a value differently
		kept := s.server
		fresh, err := New(kept.cfg)
		s.must(err)
		s.server = fresh
		_, body := s.do(path + "&page=1&page_size=500")
		s.server = kept
		s.must(json.Unmarshal([]byte(body), &struct{ Items *[]listed }{&want}))
	}
	total, match := len(want), regexp.MustCompile(filter)
	want = slices.DeleteFunc(want, func(q listed) bool { return !match.MatchString(q.Name) })
	var got struct {
		api.PageJSON
		Items []listed `json:"items"`
	}
	_, body := s.do(path + "&page=1&page_size=500&use_regex=true&name=" + filter)
	s.must(json.Unmarshal([]byte(body), &got))
	if !slices.Equal(got.Items, want) || got.FilteredCount != len(want) || got.TotalCount != total {
		s.t.Fatalf("step %d, %s, names %q: %d of %d\n%v\nwant %d of %d\n%v", step, path, filter, got.FilteredCount, got.TotalCount, got.Items, len(want), total, want)
	}
}

// A long list's sort order is cached briefly, but the set of queues, the counts and the values are always current.
func TestSortOrderIsCachedButListedValuesAreCurrent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLedWorld(t)
		w.fill(uncachedQueues)
		long, late := w.declare(topology.Queue{VHost: "/", Name: "long", Group: 1}), w.declare(topology.Queue{VHost: "/", Name: "late", Group: 2})
		w.publish(long, 20)
		synctest.Wait()
		const page = "GET /api/queues?columns=name,messages&sort=messages&sort_reverse=true&page=1&page_size=1"
		const byType = "GET /api/queues?columns=name&sort=type&sort_reverse=true&page=1&page_size=1"
		w.steps([]step{{page, 200, `[{"messages":20,"name":"long"}]`}, {byType, 200, `"long"`}})

		w.publish(long, 1)
		w.publish(late, 30)
		synctest.Wait()
		w.said.Store(0)
		w.steps([]step{{page + "&disable_stats=true", 200, `"long"`}})
		if n := w.said.Load(); n != 0 {
			t.Errorf("nodes exchanged %d bytes for a cached order", n)
		}
		w.steps([]step{{page, 200, `[{"messages":21,"name":"long"}]`}, {page + "&name=LATE", 200, `{"filtered_count":1,"item_count":1,"items":[{"messages":30,`}})

		time.Sleep(snapshotTTL - time.Second)
		w.declare(topology.Queue{VHost: "/", Name: "new", Group: 1})
		w.steps([]step{{page + "&name=new", 200, `"name":"new"`}, {page, 200, `"total_count":1003`}, {page, 200, `"long"`}, {byType, 200, `"new"`}})
		_, err := w.Apply(t.Context(), topology.DeleteQueue{VHost: "/", Name: "new"})
		w.must(err)
		w.steps([]step{{page + "&name=new", 200, `"filtered_count":0`}, {page, 200, `"total_count":1002`}, {byType, 200, `"long"`}})

		time.Sleep(time.Second) // the cached order now expires, because declaring and deleting queues did not extend its lifetime
		w.steps([]step{{page, 200, `[{"messages":30,"name":"late"}]`}})
	})
}

func TestSortOrderCacheIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLedWorld(t)
		w.fill(10)
		for i := range 2 * maxSnapshots {
			w.do(fmt.Sprint("GET /api/queues?page=1&sort=arguments.x-", i))
		}
		if n := w.cachedSnapshots(); n != maxSnapshots {
			t.Errorf("%d snapshots are cached, want %d", n, maxSnapshots)
		}
		time.Sleep(snapshotTTL)
		synctest.Wait()
		if n := w.cachedSnapshots(); n != 0 {
			t.Errorf("%d expired snapshots are still cached", n)
		}
	})
}

func TestSortByOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLedWorld(t)
		for i, owner := range []string{"b", "a", "c"} {
			w.declare(topology.Queue{VHost: "/", Name: fmt.Sprint("q", i), Group: 1, Exclusive: true, Owner: owner})
		}
		for lost, first := range map[string]string{"c": "q2", "": "q1", "b": "q0"} {
			w.lostOwner = lost
			w.steps([]step{{"GET /api/queues?page=1&page_size=1&columns=name&disable_stats=true&sort=owner_pid_details.name", 200, `"items":[{"name":"` + first + `"}]`}})
		}
	})
}

func TestSortCacheIsKeyedByVHosts(t *testing.T) {
	w := newWorld(t)
	w.do("PUT /api/vhosts/v")
	declare(t, w, "q-secret")
	if _, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "v", Name: "q", Durable: true, Group: 1}}); err != nil {
		t.Fatal(err)
	}
	for _, query := range []string{"name=q", "sort=messages", "sort=type"} {
		w.steps([]step{
			{"GET /api/queues?page=1&columns=name&" + query, 200, `"filtered_count":2`},
			{"GET /api/queues/v?page=1&columns=name&" + query, 200, `{"filtered_count":1,"item_count":1,"items":[{"name":"q"}],"page":1,"page_count":1,"page_size":100,"total_count":1}`},
		})
	}
}

// A canceled request's list may be incomplete, because node responses may be missing and a regexp filter matches nothing after a cancel.
func TestCanceledRequestNeitherReturnsNorCachesAPartialList(t *testing.T) {
	w := newWorld(t)
	declare(t, w, "q")
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	for _, query := range []string{"name=q&use_regex=true", "sort=messages", "sort=state"} {
		got := httptest.NewRecorder()
		w.server.Operator().ServeHTTP(got, httptest.NewRequestWithContext(ctx, "GET", "/api/queues/%2F?page=1&"+query, nil))
		if got.Code != 503 || w.cachedSnapshots() != 0 {
			t.Errorf("%s: %d %s, with %d snapshots cached", query, got.Code, got.Body, w.cachedSnapshots())
		}
	}
	w.steps([]step{{"GET /api/queues?page=1&name=q&use_regex=true", 200, `"filtered_count":1`}})
}

func (w *world) cachedSnapshots() int {
	w.server.queues.snapshots.mu.Lock()
	defer w.server.queues.snapshots.mu.Unlock()
	return len(w.server.queues.snapshots.list)
}
