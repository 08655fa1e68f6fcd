package tracker_test

import (
	"log/slog"
	"testing"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/leader/internal/store"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
)

// dropCounter is the host and the observer of a queue that only drops messages.
type dropCounter struct {
	tracker.Host
	tracker.Observer
	drops int
}

func (d *dropCounter) Discarding(control.Fate, queue.Item) { d.drops++ }
func (*dropCounter) Continue()                             {}
func (*dropCounter) StatsChanged()                         {}
func (*dropCounter) SettingsCurrent() bool                 { return true }

// While other queues use up the shared allowance, a queue with a byte limit still drops one message for each that arrives.
func TestByteLimitKeepsUpWithArrivalsWithoutSharedSteps(t *testing.T) {
	const size, arrivals = 4096, 100
	for name, c := range map[string]struct{ backlog, least, most int }{
		"at the limit":        {10, arrivals, arrivals},
		"far above the limit": {1000, arrivals, 2 * arrivals},
	} {
		t.Run(name, func(t *testing.T) {
			log := transient.NewLog(1<<30, func([]queue.ID) {})
			propose := func(batch []byte) {
				log.Propose(batch, func(_ []queue.Result, err error) {
					if err != nil {
						t.Fatal(err)
					}
				})
			}
			publish := func(seq uint64, n int) {
				var b queue.Builder
				for range n {
					b.Add([]queue.ID{1}, &queue.Message{Body: make([]byte, size), TTL: queue.NoTTL})
				}
				propose(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, seq))
			}
			settings := queue.Settings{Name: "q", MaxLengthBytes: queue.Limit{Set: true, N: 10 * size}}
			propose(queue.EncodeCommands(queue.Configure{Queue: 1, Settings: settings}))
			publish(1, c.backlog)

			env := &tracker.Env{Store: store.NewReader(log, loop.New(slog.Default(), nil)), Batch: new(control.Batch)}
			counter := new(dropCounter)
			var q *tracker.Queue
			env.Store.With(1, func(sq *queue.Queue) { q = tracker.New(env, counter, sq, &settings, 0) })
			q.Observe(counter, false)
			publish(2, arrivals)
			env.Store.With(1, q.Sync)
			q.BeginPass()
			q.EnforceLimits()
			if counter.drops < c.least || counter.drops > c.most {
				t.Errorf("one pass dropped %d messages, want %d to %d", counter.drops, c.least, c.most)
			}
		})
	}
}
