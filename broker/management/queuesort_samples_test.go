//go:build system

package management

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/testtier"
)

const byHead = "GET /api/queues?columns=vhost,name&sort=" + nodequery.HeadColumn

func (w *ledWorld) list(path string) (names []listed) {
	_, body := w.do(path)
	w.must(json.Unmarshal([]byte(body), &names))
	return names
}

// A node spends at most one second per query reading the first message of each queue. The next query must continue with the unread queues,
// even if the first messages of the queues already read keep changing.
func TestSortByHeadTimestampOnASlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLedWorld(t)
		var busy []*topology.Queue // these come first in the log, and their head messages keep changing
		w.do("PUT /api/vhosts/busy")
		for i := range 150 {
			busy = append(busy, w.declare(topology.Queue{VHost: "busy", Name: fmt.Sprint(i), Group: uint64(1 + i%ledGroups)}))
			w.publish(busy[i], 1)
		}
		w.fill(300)
		synctest.Wait()
		want := w.byHeads("GET /api/queues/%2F")
		w.disk.takes.Store(int64(40 * time.Millisecond))
		ctx, stop := context.WithCancel(t.Context())
		var taking sync.WaitGroup
		taking.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
				for _, q := range busy {
					if _, err := w.led[q.Group].engine.Purge(ctx, q.ID); err == nil {
						w.publish(q, 1)
					}
				}
			}
		})
		defer taking.Wait()
		defer stop()
		if got := slices.DeleteFunc(w.list(byHead), func(q listed) bool { return q.VHost == "busy" }); !slices.Equal(got, want) {
			t.Errorf("%v\nwant\n%v", got, want)
		}
	})
}

// A request fails if sorting does not finish in time. The next request continues the work.
func TestNextRequestFinishesASortThatTimedOut(t *testing.T) {
	for _, page := range []string{"", "&page=1"} {
		synctest.Test(t, func(t *testing.T) {
			w := newLedWorld(t)
			w.fill(300)
			synctest.Wait()
			w.disk.takes.Store(int64(150 * time.Millisecond)) // the sort takes 15 s, because the two nodes are queried in turn
			w.steps([]step{{byHead + page, 503, "sorting the queues did not finish in time"}, {byHead + page, 200, `"Queue-000000"`}})
		})
	}
}

// Sorting reads no messages from other virtual hosts. With a cached order, it reads no messages at all.
func TestSortingReadsOnlyTheHeadMessagesItNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLedWorld(t)
		w.do("PUT /api/vhosts/v")
		w.publish(w.declare(topology.Queue{VHost: "v", Name: "q", Group: 1}), 1)
		w.fill(uncachedQueues)
		reads := func(when, path string, want int64) {
			t.Helper()
			synctest.Wait()
			w.disk.reads.Store(0)
			if code, body := w.do(path); code != 200 || w.disk.reads.Load() != want {
				t.Errorf("%s: %d reads, want %d: %d %.100s", when, w.disk.reads.Load(), want, code, body)
			}
		}
		reads("of one virtual host", "GET /api/queues/v?columns=name&sort="+nodequery.HeadColumn, 1)
		reads("of all", byHead, uncachedQueues/2+1)
		w.declare(topology.Queue{VHost: "/", Name: "new", Group: 1})
		reads("after a declaration", byHead, 0)
		reads("for another filter", byHead+"&page=1&name=queue", 0)
		time.Sleep(snapshotTTL)
		w.disk.broken.Store(true)
		reads("after expiry, when none can be read", byHead, uncachedQueues/2+1)
	})
}

// Sorting by an average depends on the requested time range, so different ranges must not share a cached order.
func TestSortByAverageUsesTheRequestedRange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLedWorld(t)
		early, late := w.declare(topology.Queue{VHost: "/", Name: "early", Group: 1}), w.declare(topology.Queue{VHost: "/", Name: "late", Group: 2})
		time.Sleep(1500 * time.Millisecond)
		w.publish(early, 2)
		time.Sleep(30 * time.Second)
		w.publish(late, 3)
		time.Sleep(10 * time.Second)
		const page = "GET /api/queues?columns=name&page=1&sort=messages_details.avg&sort_reverse=true"
		earlyFirst, lateFirst := `[{"name":"early"},{"name":"late"}]`, `[{"name":"late"},{"name":"early"}]`
		w.steps([]step{
			{page + "&lengths_age=5&lengths_incr=1", 200, lateFirst},
			{page + "&lengths_age=40&lengths_incr=1", 200, earlyFirst},
			{page + "&lengths_age=40&lengths_incr=1&sort_reverse=true&msg_rates_age=5&msg_rates_incr=1", 200, earlyFirst},
			{page, 200, lateFirst}, // without samples there are no averages, so the order is by name
		})
		time.Sleep(30 * time.Second) // an idle period
		w.steps([]step{{page + "&lengths_age=40&lengths_incr=1", 200, lateFirst}})
	})
}

// Averages change as samples leave the time window, even without activity.
func TestSortByAverageIsUpdatedAsSamplesLeaveTheTimeWindow(t *testing.T) {
	for _, column := range []string{"avg", "avg_rate"} {
		synctest.Test(t, func(t *testing.T) {
			w := newLedWorld(t)
			time.Sleep(1500 * time.Millisecond)
			n := testtier.Size(100, uncachedQueues)
			queues := w.fill(n)
			path := "GET /api/queues?columns=vhost,name&lengths_age=6&lengths_incr=2&sort_reverse=true&sort=messages_details." + column
			for second := range 14 {
				if second == 3 {
					for _, q := range queues[n*2/5:] {
						w.publish(q, 2)
					}
				}
				time.Sleep(time.Second)
				synctest.Wait()
				var got struct{ Items []listed }
				_, body := w.do(fmt.Sprint(path, "&page=1&page_size=", n/2))
				w.must(json.Unmarshal([]byte(body), &got))
				if !slices.Equal(got.Items, w.list(path)[:n/2]) {
					t.Fatalf("by %s, after %d s: the page is not the beginning of the list", column, second+1)
				}
			}
		})
	}
}

// A node can lose a group and lead it again between two polls. A list then shows nothing from the earlier leadership's samples, so a page
// must not be sorted by them either.
func TestSortIgnoresSamplesOfAnEarlierLeadership(t *testing.T) {
	for column, age := range map[string]time.Duration{
		"messages_ready_details.rate": 2 * time.Second, "consumer_capacity": 2 * time.Second, "idle_since": 10 * time.Second,
	} {
		t.Run(column, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &shaker{ledWorld: newLedWorld(t)}
				var queues []*topology.Queue
				for _, name := range []string{"a", "b", "c"} {
					queues = append(queues, s.declare(topology.Queue{VHost: "/", Name: name, Group: 1}))
				}
				time.Sleep(1500 * time.Millisecond)
				s.publish(queues[1], 5)
				time.Sleep(age)

				s.lead(1, s.led[1].node)
				_, err := s.led[1].engine.Purge(t.Context(), queues[1].ID)
				s.must(err)
				for _, q := range queues {
					s.consume(q, 1)
				}
				synctest.Wait()
				s.comparePage(0, "GET /api/queues?columns=vhost,name&sort="+column, "")
			})
		})
	}
}
