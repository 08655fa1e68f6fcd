package group

import (
	"sync"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/testkit"
)

// BenchmarkPropose publishes and settles 1 KiB messages in batches of 64. The group has three in-process nodes with real sockets and an
// in-memory log. The reported CPU time per message covers all three nodes.
func BenchmarkPropose(b *testing.B) {
	w := newWorld(b)
	w.sockets = true
	l := awaitLeading(b, w.startThree())
	mustPropose(b, l, configure)
	const window, messages = 32, 64
	body := make([]byte, 1024)
	slots := make(chan struct{}, window)
	var pending sync.WaitGroup
	b.SetBytes(int64(messages * len(body)))
	before := testkit.CPUTime(b)
	b.ResetTimer()
	for i := range b.N {
		var builder queue.Builder
		for range messages {
			builder.Add([]queue.ID{theQueue}, &queue.Message{Exchange: "", RoutingKey: "q", Body: body, TTL: queue.NoTTL})
		}
		batch := builder.Seal(queue.Session{Incarnation: 1, Epoch: 1}, uint64(i+1))
		slots <- struct{}{}
		pending.Add(1)
		l.group.Propose(batch, func(answers []queue.Result, err error) {
			defer pending.Done()
			<-slots
			if err != nil || answers[0].Status != queue.Applied {
				b.Errorf("%v, %v", answers, err)
			}
		})
		if i%16 == 15 {
			first := uint64(i-15)*messages + 1
			l.group.Propose(queue.EncodeCommands(queue.Settle{
				Queue: theQueue, Kind: queue.Ack, Ranges: []queue.Range{{First: first, Last: first + 16*messages - 1}}, Bytes: 16 * messages * 1024,
			}), func([]queue.Result, error) {})
		}
	}
	pending.Wait()
	b.StopTimer()
	b.ReportMetric(float64((testkit.CPUTime(b)-before).Nanoseconds())/float64(b.N*messages), "cpu-ns/message")
	b.ReportMetric(float64(b.N*messages)/b.Elapsed().Seconds(), "messages/s")
}
