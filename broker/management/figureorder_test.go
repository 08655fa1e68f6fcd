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

	"github.com/warrenmq/warren/broker/topology"
)

const byHead = "GET /api/queues?columns=vhost,name&sort=" + headColumn

func (w *ledWorld) list(path string) (names []listed) {
	_, body := w.do(path)
	w.must(json.Unmarshal([]byte(body), &names))
	return names
}

// A node reads first messages for a second, and is asked again for the rest, however busy the other queues are meanwhile.
func TestAnOrderHasTheFirstMessagesOfASlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLedWorld(t)
		var busy []*topology.Queue // they are the first in the log, and their first messages change all the time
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

// An order that is not ready when the time of its request is over is refused. The next one goes on from there.
func TestAnOrderThatIsNotReadyIsRefused(t *testing.T) {
	for _, page := range []string{"", "&page=1"} {
		synctest.Test(t, func(t *testing.T) {
			w := newLedWorld(t)
			w.fill(300)
			synctest.Wait()
			w.disk.takes.Store(int64(150 * time.Millisecond)) // 15 s: the two nodes are asked in turn
			w.steps([]step{{byHead + page, 503, "sorting the queues did not finish in time"}, {byHead + page, 200, `"Queue-000000"`}})
		})
	}
}

// A first message is read once, whoever asks and whatever comes after it; none is read of another virtual host.
func TestFirstMessagesAreReadOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLedWorld(t)
		w.do("PUT /api/vhosts/v")
		w.publish(w.declare(topology.Queue{VHost: "v", Name: "q", Group: 1}), 1)
		queues := w.fill(100)
		reads := func(when, path string, want int64) {
			t.Helper()
			synctest.Wait()
			w.disk.reads.Store(0)
			if code, body := w.do(path); code != 200 || w.disk.reads.Load() != want {
				t.Errorf("%s: %d reads, want %d: %d %.100s", when, w.disk.reads.Load(), want, code, body)
			}
		}
		reads("of one virtual host", "GET /api/queues/v?columns=name&sort="+headColumn, 1)
		reads("of all", byHead, 50)
		for _, q := range queues[:10] {
			w.publish(q, 1)
		}
		reads("when five queues have got their first, and five a later one", byHead, 5)
		reads("for another filter", byHead+"&page=1&name=queue", 0)
		time.Sleep(orderKept + time.Second)
		w.disk.broken.Store(true)
		reads("when nobody has asked for long, and none can be read", byHead, 56)
		w.disk.broken.Store(false)
		reads("when they can again", byHead, 56)
		reads("from then on", byHead, 0)
	})
}

// Averages of other samples are another order.
func TestAnOrderByAveragesIsThatOfItsSamples(t *testing.T) {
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
			{page, 200, lateFirst}, // without samples there are no averages: by name
		})
		time.Sleep(30 * time.Second) // in which nothing happens
		w.steps([]step{{page + "&lengths_age=40&lengths_incr=1", 200, lateFirst}})
	})
}

// Until time has made a step, nodes say nothing of the averages that will move then.
func TestAveragesCostNothingBetweenTwoSteps(t *testing.T) {
	var said []int64
	for _, length := range []int{20, 2000} {
		synctest.Test(t, func(t *testing.T) {
			w := newLedWorld(t)
			time.Sleep(1500 * time.Millisecond)
			w.fill(length)
			time.Sleep(2 * time.Minute)
			const page = "GET /api/queues?columns=name&page=1&page_size=1&sort=messages_details.avg&lengths_age=600&lengths_incr=60"
			w.do(page)
			w.said.Store(0)
			w.do(page)
			said = append(said, w.said.Load())
		})
	}
	if said[1] > said[0]+100 {
		t.Errorf("nodes say %d bytes about a short list, and %d about a long one", said[0], said[1])
	}
}

// So many move that nodes do not name them.
func TestManyAveragesMoveOn(t *testing.T) {
	for _, column := range []string{"avg", "avg_rate"} {
		synctest.Test(t, func(t *testing.T) {
			w := newLedWorld(t)
			time.Sleep(1500 * time.Millisecond)
			queues := w.fill(2400)
			path := "GET /api/queues?columns=vhost,name&lengths_age=6&lengths_incr=2&sort_reverse=true&sort=messages_details." + column
			for second := range 14 {
				if second == 3 {
					for _, q := range queues[1000:] {
						w.publish(q, 2)
					}
				}
				time.Sleep(time.Second)
				synctest.Wait()
				var got struct{ Items []listed }
				_, body := w.do(path + "&page=1&page_size=500")
				if w.must(json.Unmarshal([]byte(body), &got)); !slices.Equal(got.Items, w.list(path)[:500]) {
					t.Fatalf("by %s, after %d s: the page is not the beginning of the list", column, second+1)
				}
			}
		})
	}
}
