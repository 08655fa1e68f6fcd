package management

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

var orderSeed = flag.Uint64("seed", 0, "of the changes to kept orders; 0: any")

func seeded(t *testing.T) *rand.Rand {
	seed := *orderSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("seed %d", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

// shaker changes a world at random.
type shaker struct {
	*ledWorld
	rng      *rand.Rand
	queues   []*topology.Queue
	consumed map[*topology.Queue][]uint64 // by these subscriptions
}

func (s *shaker) add() {
	q := topology.Queue{VHost: []string{"/", "/", "v"}[s.rng.IntN(3)], Name: fmt.Sprintf("%c%02d", 'a'+s.rng.IntN(3), s.rng.IntN(60)), Group: 1 + s.rng.Uint64N(ledGroups)}
	q.Arguments = []topology.Arguments{nil, nil, {"x-queue-type": "quorum"}, {"x-message-ttl": int64(4000)}, {"x-max-length": int64(3)}}[s.rng.IntN(5)]
	if s.top.Queue(q.VHost, q.Name) == nil {
		s.queues = append(s.queues, s.declare(q))
	}
}

// shake makes one change, to one of few queues: all others rest.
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
		s.request(q, leader.Settle{Sub: sub, Queue: q.ID, Answer: leader.Ack + leader.Answer(s.rng.IntN(5)), Spans: all})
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
		if n == 70 { // another of its name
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
		s.do("GET /api/overview") // which takes samples out of turn
	default:
		time.Sleep(time.Duration(s.rng.IntN(3000)) * time.Millisecond)
	}
	synctest.Wait()
}

// Whatever happens, a page of a kept order is that of the whole list, which is described and sorted anew each time.
func TestKeptOrdersAreAsIfTheyWereMadeNow(t *testing.T) {
	rng := seeded(t)
	columns := append(slices.Sorted(maps.Keys(queueColumns)), "vhost", "policy", "type", "node", "state", "arguments.x-max-length", "effective_policy_definition.max-length")
	columns = slices.DeleteFunc(columns, func(c string) bool { return strings.Contains(c, "_ram") }) // no queue is in memory
	rng.Shuffle(len(columns), func(i, j int) { columns[i], columns[j] = columns[j], columns[i] })
	for some := range slices.Chunk(columns, ordersMost) {
		synctest.Test(t, func(t *testing.T) {
			s := &shaker{ledWorld: newLedWorld(t), rng: rng, consumed: make(map[*topology.Queue][]uint64)}
			s.do("PUT /api/vhosts/v")
			for len(s.queues) < 80 {
				s.add()
			}
			paths, filters := make([]string, len(some)), make([]string, len(some))
			for i, column := range some {
				paths[i], filters[i] = "GET /api/queues"+[]string{"", "/%2F"}[rng.IntN(2)]+"?columns=vhost,name&sort="+column, []string{"", "", "^[ab]"}[rng.IntN(3)]
				if c := queueColumns[column]; c.Averages() {
					paths[i] += fmt.Sprintf("&lengths_age=%d&lengths_incr=%d&msg_rates_age=%d&msg_rates_incr=%d", 1+rng.IntN(20), 1+rng.IntN(4), 1+rng.IntN(20), 1+rng.IntN(4))
				}
			}
			for step := range 60 {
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

// byHeads sorts a list by the timestamps that it shows. Who asks for that order gets the kept one, also without a page.
func (w *ledWorld) byHeads(path string) (names []listed) {
	type stamped struct {
		listed
		Stamp any `json:"head_message_timestamp"`
	}
	var all []stamped
	list, _, _ := strings.Cut(path, "?")
	_, body := w.do(list + "?columns=vhost,name," + headColumn)
	w.must(json.Unmarshal([]byte(body), &all))
	for _, q := range sorted(all, func(q stamped) sortKey { return keyOf(q.Stamp) }, sortKey.compare) {
		names = append(names, q.listed)
	}
	if strings.Contains(path, "sort_reverse=true") {
		slices.Reverse(names)
	}
	return names
}

func (s *shaker) comparePage(step int, path, filter string) {
	var want []listed
	switch {
	case s.silent == "" && strings.Contains(path, headColumn):
		want = s.byHeads(path)
	case s.silent == "":
		_, body := s.do(path)
		s.must(json.Unmarshal([]byte(body), &want))
	default: // the figures of a queue that is down are 0 to pages alone: so ask a server that has kept nothing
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
		pageJSON
		Items []listed `json:"items"`
	}
	_, body := s.do(path + "&page=1&page_size=500&use_regex=true&name=" + filter)
	s.must(json.Unmarshal([]byte(body), &got))
	if !slices.Equal(got.Items, want) || got.FilteredCount != len(want) || got.TotalCount != total {
		s.t.Fatalf("step %d, %s, names %q: %d of %d\n%v\nwant %d of %d\n%v", step, path, filter, got.FilteredCount, got.TotalCount, got.Items, len(want), total, want)
	}
}

// A list of many blocks has the pages of a plain one.
func TestARankedListIsASortedOne(t *testing.T) {
	rng := seeded(t)
	l := rankedList[int]{compare: func(a, b int) int { return a - b }}
	var plain []keyed[int]
	for step := range 6000 {
		switch n := rng.IntN(1000); {
		case n < 500 || len(plain) == 0:
			q := keyed[int]{rng.IntN(9), queueName{name: fmt.Sprint(step), id: queue.ID(step)}}
			plain = append(plain, q)
			l.insert(q)
		case n < 998:
			q, to := &plain[rng.IntN(len(plain))], rng.IntN(9)+step/500
			l.move(q.queueName, q.key, to)
			q.key = to
		default:
			key := plain[0].key
			gone := func(q keyed[int]) bool { return q.key == key }
			plain = slices.DeleteFunc(plain, gone)
			l.sweep(gone)
		}
		if step%50 != 0 {
			continue
		}
		slices.SortFunc(plain, l.order)
		size, reverse := 1+rng.IntN(maxPageSize), rng.IntN(2) == 0
		page := pageJSON{Page: 1 + rng.IntN(len(plain)/size+1), PageSize: size}
		got, want := l.page(page, reverse), cut(plain, page, reverse)
		if l.len() != len(plain) || !slices.EqualFunc(got, want, func(a queueName, b keyed[int]) bool { return a == b.queueName }) {
			t.Fatalf("step %d, %+v, reverse %v: of %d\n%v\nwant of %d\n%v", step, page, reverse, l.len(), got, len(plain), want)
		}
	}
}

// counting is an Observer that counts the queues that it tells of, or whose figures it is asked about.
type counting struct {
	Observer
	looks *atomic.Int64
}

func (c counting) Column(ctx context.Context, column observe.Column, since observe.Positions) observe.Changes {
	of := column.Of
	column.Of = func(group uint64, f *leader.Figures) float64 { c.looks.Add(1); return of(group, f) }
	changes := c.Observer.Column(ctx, column, since)
	for _, g := range changes.Groups {
		if c.looks.Add(int64(len(g.Values))); g.Whole {
			c.looks.Add(1000)
		}
	}
	return changes
}

// When an order is asked for again, nodes look at the queues that have changed, and whoever sorts at no others either:
// to filter a name, to make a key or a list of all takes memory.
func TestAKeptOrderCostsItsChanges(t *testing.T) {
	const short, long = 200, 10_000
	allocated := make(map[string][]int64)
	for _, length := range []int{short, long} {
		synctest.Test(t, func(t *testing.T) {
			w := newLedWorld(t)
			var looks atomic.Int64
			for _, s := range w.servers {
				s.cfg.Observer = counting{s.cfg.Observer, &looks}
			}
			queues := w.fill(length)
			for _, query := range keptQueries {
				time.Sleep(2 * stats.RateWindow * time.Second)
				page := fmt.Sprintf("GET /api/queues?columns=name&page=%d&page_size=10&%s", length/40, query)
				w.do(page)
				least := int64(1 << 62) // pools are emptied now and then
				for range 3 {
					for _, q := range queues[:5] {
						w.publish(q, 1)
					}
					time.Sleep(time.Second)
					synctest.Wait()
					looks.Store(0)
					var before, after runtime.MemStats
					runtime.ReadMemStats(&before)
					code, body := w.do(page)
					runtime.ReadMemStats(&after)
					if code != 200 || strings.Count(body, `"name"`) != 10 || looks.Load() > 10 {
						t.Errorf("%s of %d: %d looks for 5 changes, %d %s", query, length, looks.Load(), code, body)
					}
					least = min(least, int64(after.TotalAlloc-before.TotalAlloc))
				}
				allocated[query] = append(allocated[query], least)
			}
		})
	}
	for query, bytes := range allocated {
		if bytes[1]-bytes[0] > 16*(long-short) { // a name takes 48, and blocks may have to grow
			t.Errorf("%s: %d bytes in a list of %d, %d in one of %d", query, bytes[0], short, bytes[1], long)
		}
	}
}

func TestOrdersAreFewAndGoWhenNobodyAsks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLedWorld(t)
		w.fill(10)
		for i := range 2 * ordersMost {
			w.do(fmt.Sprint("GET /api/queues?page=1&sort=messages&name=", i))
		}
		if n := len(w.server.orders.list); n != ordersMost {
			t.Errorf("%d orders are kept, want %d", n, ordersMost)
		}
		ask := func(since observe.Positions) observe.Changes {
			return w.server.cfg.Observer.Column(t.Context(), queueColumns["consumer_capacity"], since)
		}
		before := ask(observe.Positions{})
		time.Sleep(orderKept + 2*time.Second)
		synctest.Wait()
		if n := len(w.server.orders.list); n != 0 {
			t.Errorf("%d orders are kept that nobody uses", n)
		}
		if after := ask(before.Positions()); after.Samples == before.Samples || after.Groups[2].Position == before.Groups[2].Position {
			t.Errorf("journals are kept that nobody reads: %+v, then %+v", before, after)
		}
	})
}

func TestAnOrderIsNotThatOfOtherVirtualHosts(t *testing.T) {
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

// An expression matches nothing once its request has ended.
func TestAnOrderOfARequestThatEndedIsNotKept(t *testing.T) {
	w := newWorld(t)
	declare(t, w, "q")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	match, _ := nameFilter(ctx, "q", true)
	if w.server.withOrder(ctx, "", &selection{vhosts: []string{"/"}, name: "q", regex: true, match: match}, func(queueOrder) {}) == nil {
		t.Error("the order was used")
	}
	w.steps([]step{{"GET /api/queues?page=1&name=q&use_regex=true", 200, `"filtered_count":1`}})
}

// Of two nodes that think they lead a group, what the one says outlasts the other.
func TestFiguresOutlastADeposedLeader(t *testing.T) {
	says := func(node string, c leader.Changes) nodeResponse {
		return nodeResponse{Node: node, Column: observe.Changes{Groups: map[uint64]leader.Changes{1: c}}}
	}
	o := newFigureOrder("messages")
	o.hear(nil, []nodeResponse{says("n1", leader.Changes{Whole: true, Values: []leader.Value{{Queue: 1, Value: 5}, {Queue: 2, Value: 5}}})})
	o.hear(nil, []nodeResponse{says("n2", leader.Changes{Whole: true, Values: []leader.Value{{Queue: 1, Value: 7}}}), says("n1", leader.Changes{})})
	o.hear(nil, []nodeResponse{says("n2", leader.Changes{})})
	if one, two := o.value(1, 1), o.value(1, 2); one != 7 || two != 0 {
		t.Errorf("the figures are %v and %v, want 7 and 0", one, two)
	}
}
