package management

import (
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// manyQueues returns a world with count queues, declared in nonalphabetical order.
func manyQueues(b *testing.B, count int) *world {
	w := newWorld(b)
	for i := range count {
		if _, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: fmt.Sprintf("queue-%06d", i*7919%count), Durable: true, Group: 1}}); err != nil {
			b.Fatal(err)
		}
	}
	return w
}

func (w *world) clearSnapshots() {
	w.server.queues.snapshots.mu.Lock()
	defer w.server.queues.snapshots.mu.Unlock()
	w.server.queues.snapshots.list = nil
}

// BenchmarkPageByLengths shows that the time depends on the page size, not on the length of the list.
func BenchmarkPageByLengths(b *testing.B) {
	for _, count := range []int{1000, 100_000} {
		w := manyQueues(b, count)
		w.do("PUT /api/vhosts/another") // so that the list covers only some virtual hosts
		for _, size := range []int{10, 100} {
			b.Run(fmt.Sprintf("%d of %d", size, count), func(b *testing.B) {
				b.ReportAllocs()
				page := fmt.Sprintf("GET /api/queues/%%2F?page=%d&page_size=%d", count/size/2, size)
				w.do(page) // builds the name index
				for b.Loop() {
					if code, body := w.do(page); code != 200 {
						b.Fatal(body)
					}
				}
			})
		}
	}
}

// BenchmarkSortedPage requests a page from the middle of a sorted or filtered list, with real engines. It measures the
// first request, a request after publishing to ten queues, and a request after declaring a queue.
func BenchmarkSortedPage(b *testing.B) {
	for _, count := range []int{1000, 100_000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			w := newLedWorld(b)
			queues := w.fill(count)
			time.Sleep((stats.RateWindow + 3) * time.Second) // wait until the setup traffic is outside the rate window
			changes := 0
			for _, query := range sortQueries {
				page := fmt.Sprintf("GET /api/queues?page=%d&page_size=10&%s", count/40, query)
				run := func(name string, change func()) {
					b.Run(query+"/"+name, func(b *testing.B) {
						w.do(page)
						for b.Loop() {
							change()
							if code, body := w.do(page); code != 200 {
								b.Fatal(body)
							}
						}
					})
				}
				run("first", w.clearSnapshots)
				run("published", func() {
					for range 10 {
						changes++
						w.publish(queues[changes%100], 1)
					}
				})
				run("declared", func() {
					changes++
					w.declare(topology.Queue{VHost: "/", Name: fmt.Sprint("Queue-new-", changes), Group: 1})
				})
			}
		})
	}
}

// BenchmarkPageOf100000Queues measures the first page in several sort orders, after a declare, and without an index.
func BenchmarkPageOf100000Queues(b *testing.B) {
	w := manyQueues(b, 100_000)
	for id := range queue.ID(100_000) {
		w.all = append(w.all, observe.Queue{Figures: leader.Figures{Queue: id + 1, Ready: uint64(id) * 7919 % 1000, OldestReady: time.UnixMilli(int64(id) * 7919 % 100_000)}})
	}
	for name, query := range map[string]string{
		"ByName": "", "Filtered": "&name=-0000", "ByMessages": "&sort=messages&sort_reverse=true", "FewestMessages": "&sort=messages", "ByType": "&sort=type", "ByAge": "&sort=oldest_ready_at",
		"ByPolicy": "&sort=effective_policy_definition.max-length", "ByDeliveryLimit": "&sort=delivery_limit", "ByArgument": "&sort=arguments.x-max-length", "Changed": "&sort=name", "ColdIndex": "",
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			w.do("GET /api/queues?page=1") // builds the name index
			for i := 0; b.Loop(); i++ {
				w.clearSnapshots()
				if name == "ColdIndex" {
					w.server.queues.index = queueIndex{}
				}
				if name == "Changed" {
					q := topology.Queue{VHost: "/", Name: fmt.Sprint("new", i), Durable: true, Group: 1}
					if _, err := w.top.Apply(topology.DeclareQueue{Queue: q}); err != nil {
						b.Fatal(err)
					}
				}
				if code, body := w.do("GET /api/queues?page=3&page_size=10" + query); code != 200 {
					b.Fatal(body)
				}
			}
		})
	}
}
