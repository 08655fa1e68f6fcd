package edge

import (
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// One publish is admitted and another one is blocked in each iteration, so the number of waiters stays the same.
func BenchmarkBlockedPublish(b *testing.B) {
	const size = 1000
	for _, waiters := range []int{10, 5000} {
		b.Run(fmt.Sprint("waiters=", waiters), func(b *testing.B) {
			limit := &unconfirmedLimit{limit: size, used: size}
			var blocked int
			block := func() { // acquire without its wait
				limit.mu.Lock()
				defer limit.mu.Unlock()
				if limit.take(size) {
					b.Fatal("the publish was not blocked")
				}
				blocked++
				limit.waiters.Add(queue.ID(blocked%256), &waiter{n: size, over: make(chan struct{})}, size)
				limit.admit()
			}
			for range waiters {
				block()
			}
			for b.Loop() {
				limit.release(size)
				block()
			}
		})
	}
}

// The log commits one batch in each period, so it limits the rate unless the waiters cost too much.
func BenchmarkImportWithBlockedPublishers(b *testing.B) {
	const size = 1000
	for _, publishers := range []int{10, 5000} {
		b.Run(fmt.Sprint("publishers=", publishers), func(b *testing.B) {
			r := startImport(b, 2*time.Millisecond, 0, bulkImport{publishers: publishers, queues: 256, size: size})
			time.Sleep(200 * time.Millisecond) // the edge admits more until it has connected
			before := r.published.Load()
			for b.Loop() {
				time.Sleep(time.Millisecond)
			}
			b.ReportMetric(float64(r.published.Load()-before)/size/b.Elapsed().Seconds(), "msgs/s")
		})
	}
}
