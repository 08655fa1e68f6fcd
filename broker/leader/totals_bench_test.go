package leader_test

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
)

// BenchmarkTotals measures the cost of a metrics scrape per group, which must not grow with the number of queues.
func BenchmarkTotals(b *testing.B) {
	for _, queues := range []int{100, 100_000} {
		b.Run(fmt.Sprint(queues), func(b *testing.B) {
			log := transient.NewLog(1<<30, func([]queue.ID) {})
			var batch []queue.Command
			for i := range queues {
				batch = append(batch, queue.Configure{Queue: queue.ID(i + 1)})
			}
			log.Propose(queue.EncodeCommands(batch...), func(_ []queue.Answer, err error) {
				if err != nil {
					b.Error(err)
				}
			})
			e := leader.New(leader.Config{Log: log})
			for b.Loop() {
				e.Totals()
			}
		})
	}
}
