package management

import (
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// manyQueues is a world of so many, which were not declared in the order of their names.
func manyQueues(b *testing.B, count int) *world {
	w := newWorld(b)
	for i := range count {
		if _, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: fmt.Sprintf("queue-%06d", i*7919%count), Durable: true, Group: 1}}); err != nil {
			b.Fatal(err)
		}
	}
	return w
}

// BenchmarkPageByLengths shows that the time goes with the length of the page, not with that of the list.
func BenchmarkPageByLengths(b *testing.B) {
	for _, count := range []int{1000, 100_000} {
		w := manyQueues(b, count)
		w.do("PUT /api/vhosts/another") // so the list is a part of all
		for _, size := range []int{10, 100} {
			b.Run(fmt.Sprintf("%d of %d", size, count), func(b *testing.B) {
				b.ReportAllocs()
				page := fmt.Sprintf("GET /api/queues/%%2F?page=%d&page_size=%d", count/size/2, size)
				w.do(page) // the names are in order from now on
				for b.Loop() {
					if code, body := w.do(page); code != 200 {
						b.Fatal(body)
					}
				}
			})
		}
	}
}

// BenchmarkPageOf100000Queues is what a page of a long list costs, in several orders, and with
// a queue that comes and goes each time.
func BenchmarkPageOf100000Queues(b *testing.B) {
	w := manyQueues(b, 100_000)
	for id := range queue.ID(100_000) {
		w.all = append(w.all, observe.Queue{Figures: leader.Figures{Queue: id + 1, Ready: uint64(id) * 7919 % 1000, OldestReady: time.UnixMilli(int64(id) * 7919 % 100_000)}})
	}
	for name, query := range map[string]string{
		"ByName": "", "Filtered": "&name=-0000", "ByMessages": "&sort=messages&sort_reverse=true", "FewestMessages": "&sort=messages", "ByType": "&sort=type", "ByAge": "&sort=oldest_ready_at",
		"ByPolicy": "&sort=effective_policy_definition.max-length", "ByDeliveryLimit": "&sort=delivery_limit", "ByArgument": "&sort=arguments.x-max-length", "Changed": "&sort=name",
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			w.do("GET /api/queues?page=1") // the names are in order from now on
			for i := 0; b.Loop(); i++ {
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
