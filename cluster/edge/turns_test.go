package edge

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/internal/budget"
)

// pacedLog commits batches in order. It writes one batch in each period, and responds after a further delay.
type pacedLog struct {
	*transient.Log
	period, delay time.Duration

	mu       sync.Mutex
	written  time.Time
	previous chan struct{}
	bytes    atomic.Int64 // of the committed batches
	running  sync.WaitGroup
}

func (l *pacedLog) Propose(batch []byte, done func([]queue.Result, error)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.written = time.Now().Add(max(time.Until(l.written), 0) + l.period)
	due, previous, finished := l.written.Add(l.delay), l.previous, make(chan struct{})
	l.previous = finished
	l.running.Go(func() {
		defer close(finished)
		if time.Sleep(time.Until(due)); previous != nil {
			<-previous
		}
		l.bytes.Add(int64(len(batch)))
		l.Log.Propose(batch, done)
	})
}

// importRig has publishers that send as fast as the edge lets them.
type importRig struct {
	edge      *Edge
	log       *pacedLog
	published atomic.Int64 // bytes
}

type bulkImport struct {
	publishers, queues, size int
	awaits                   bool // the publishers wait in AwaitCapacity, as AMQP 1.0 links do
}

// startImport starts no leader if period is 0.
func startImport(t testing.TB, period, delay time.Duration, bulk bulkImport) *importRig {
	l := new(local)
	r := &importRig{log: &pacedLog{Log: transient.NewLog(1<<32, func([]queue.ID) {}), period: period, delay: delay}}
	if period > 0 {
		t.Cleanup(r.log.running.Wait)
		t.Cleanup(l.lead(r.log, leader.Config{}))
	}
	r.edge = newEdge(t, l)
	var publishers sync.WaitGroup
	t.Cleanup(publishers.Wait)
	for i := range bulk.publishers {
		to, m := []queue.ID{queue.ID(2 + i%bulk.queues)}, queue.Message{Body: make([]byte, bulk.size), TTL: queue.NoTTL}
		publishers.Go(func() {
			for ctx := t.Context(); ctx.Err() == nil; r.published.Add(int64(bulk.size)) {
				if bulk.awaits && !r.edge.HasCapacity(to, &m) && r.edge.AwaitCapacity(ctx, to, bulk.size, false) != nil {
					return
				}
				if r.edge.Publish(ctx, to, &m, confirm.Receipt{Admitted: bulk.awaits}) != nil {
					return
				}
			}
		})
	}
	return r
}

type confirmSignal chan error

func (c confirmSignal) Confirmed(_ []uint64, err error) { c <- err }

func (r *importRig) confirm(ctx context.Context, id queue.ID, size int) error {
	done, m := make(confirmSignal, 1), queue.Message{Body: make([]byte, size), TTL: queue.NoTTL}
	if err := r.edge.Publish(ctx, []queue.ID{id}, &m, confirm.Receipt{Confirms: done, Tag: 1}); err != nil {
		return err
	}
	return <-done
}

func TestAQuietQueueWaitsOnlyForTheBatchesInFlight(t *testing.T) {
	for _, bulk := range []bulkImport{
		{1, 1, batchBytes, false}, {1, 1, 1000, false}, {32, 1, batchBytes, false}, {32, 32, batchBytes, false}, {32, 32, 16 << 10, false},
		{32, 1, batchBytes, true},
	} {
		t.Run(fmt.Sprint(bulk), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startImport(t, time.Millisecond, 0, bulk)
				time.Sleep(100 * time.Millisecond) // the edge admits more until it has connected
				for range 3 {
					began := time.Now()
					must(t, r.confirm(t.Context(), 1, 10))
					if batches := time.Since(began).Milliseconds(); batches > batchFlights+4 {
						t.Errorf("the message has waited for %d batches", batches)
					}
				}
			})
		})
	}
}

func TestALargeMessageGetsItsTurnAmongSmallOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startImport(t, time.Millisecond, 0, bulkImport{publishers: 4, queues: 1, size: 4000})
		time.Sleep(80 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		must(t, r.confirm(ctx, 1, 17<<20)) // above the limit on unconfirmed bytes
	})
}

func TestABulkPublisherKeepsAllFlightsFullOnASlowLink(t *testing.T) {
	for _, size := range []int{100, 200 << 10, 1 << 20} {
		synctest.Test(t, func(t *testing.T) {
			const roundTrip = 200 * time.Millisecond
			r := startImport(t, time.Microsecond, roundTrip, bulkImport{publishers: 1, queues: 1, size: size})
			time.Sleep(10*roundTrip + roundTrip/2) // uses up what the edge has admitted before it connected
			before := r.log.bytes.Load()
			time.Sleep(roundTrip)
			if got := r.log.bytes.Load() - before; got < int64(batchFlights*max(batchBytes, size)) {
				t.Errorf("with messages of %d bytes, a round trip commits only %d bytes", size, got)
			}
		})
	}
}

// The connection must go on reading, because the acknowledgements behind its publishes may be what the leader waits for.
func TestTheWholeLimitAppliesWithoutARespondingLeader(t *testing.T) {
	for period, wait := range map[time.Duration]time.Duration{0: time.Millisecond, time.Minute: 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			r := startImport(t, period, 0, bulkImport{publishers: 1, queues: 1, size: 64 << 10})
			time.Sleep(wait)
			if got := r.published.Load(); got < 15<<20 || got > 16<<20 {
				t.Errorf("after %v, the edge has admitted %d bytes", wait, got)
			}
		})
	}
}

func TestALargeMessageDoesNotWaitForATrickleOfSmallOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startImport(t, time.Microsecond, 10*time.Millisecond, bulkImport{})
		for i := range 200 { // some message is always unconfirmed
			time.AfterFunc(time.Duration(i)*time.Millisecond, func() { must(t, r.confirm(t.Context(), 2, 100)) })
		}
		time.Sleep(20 * time.Millisecond)
		began := time.Now()
		if must(t, r.confirm(t.Context(), 1, 17<<20)); time.Since(began) > 50*time.Millisecond {
			t.Errorf("the message has waited for %v", time.Since(began))
		}
		time.Sleep(time.Second)
	})
}

func TestAFanoutAwaitsOneTurnOfItsSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startImport(t, time.Millisecond, 0, bulkImport{publishers: 1, queues: 1, size: batchBytes})
		time.Sleep(100 * time.Millisecond)
		began := time.Now()
		must(t, r.edge.AwaitCapacity(t.Context(), []queue.ID{3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14}, batchBytes, false))
		if batches := time.Since(began).Milliseconds(); batches > 3 {
			t.Errorf("the fanout has waited for %d batches", batches)
		}
	})
}

func TestUnusedTurnsDoNotStallASession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startImport(t, time.Millisecond, 0, bulkImport{publishers: 1, queues: 1, size: batchBytes})
		time.Sleep(100 * time.Millisecond)
		for i := range 30 {
			go func() { must(t, r.edge.AwaitCapacity(t.Context(), []queue.ID{queue.ID(10 + i)}, batchBytes, false)) }()
		}
		time.Sleep(50 * time.Millisecond)
		before := r.published.Load()
		if time.Sleep(10 * time.Millisecond); r.published.Load() == before {
			t.Error("the publisher is still blocked")
		}
	})
}

// Each message of the import exceeds the memory budget, and its commit takes a second.
func TestALargeMessageGetsItsTurnBeyondTheBudgetDuringAnImport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const importers, size = 3, 1 << 20
		r := startImport(t, time.Second, 0, bulkImport{})
		r.edge.publishing = newPublishMemory(budget.New(1))
		ctx, cancel := context.WithCancel(t.Context())
		var importing sync.WaitGroup
		for range importers {
			importing.Go(func() {
				for ctx.Err() == nil && r.confirm(ctx, 2, size) == nil {
					r.published.Add(1)
				}
			})
		}
		time.Sleep(10*time.Second + time.Millisecond)
		for size, most := range map[int]int64{10: 2, size: importers + 1} {
			before := r.published.Load()
			must(t, r.confirm(ctx, 1, size))
			if passed := r.published.Load() - before; before == 0 || passed > most {
				t.Errorf("a message of %d bytes has waited for %d others, after %d", size, passed, before)
			}
		}
		cancel()
		importing.Wait()
	})
}
