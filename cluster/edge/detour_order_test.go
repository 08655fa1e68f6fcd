package edge

import (
	"errors"
	"fmt"
	"math/rand"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
)

// One voided batch can name several held queues, and a message can be routed to both held and available queues.
func TestPublishesToSeveralHeldQueuesAreStoredOnceAndInOrder(t *testing.T) {
	for s := *seed; s < *seed+20; s++ {
		t.Run(fmt.Sprint("seed ", s), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { publishThroughHolds(t, s) }) })
	}
}

func publishThroughHolds(t *testing.T, seed int64) {
	const rounds, perRound = 10, 100
	queues, rng := []queue.ID{5, 6, 7, 8}, rand.New(rand.NewSource(seed))
	someQueues := func() (ids []queue.ID) {
		for _, i := range rng.Perm(len(queues))[:1+rng.Intn(len(queues))] {
			ids = append(ids, queues[i])
		}
		slices.Sort(ids)
		return ids
	}
	l, log := &local{}, transient.NewLog(1<<30, func([]queue.ID) {})
	defer l.lead(&flakyLog{rng: rand.New(rand.NewSource(seed)), Log: log}, leader.Config{})()
	e, confirms := newEdge(t, l), &tally{seen: make(map[uint64]int)}

	published, want := 0, make(map[queue.ID][]string)
	publish := func(to []queue.ID) {
		published++
		m := queue.Message{Body: fmt.Append(nil, published), TTL: queue.NoTTL}
		for _, id := range to {
			want[id] = append(want[id], string(m.Body))
		}
		must(t, e.Publish(t.Context(), to, &m, confirm.Receipt{Confirms: confirms, Tag: uint64(published)}))
		if rng.Intn(10) == 0 {
			time.Sleep(time.Duration(rng.Intn(20)) * time.Millisecond)
		}
	}
	apply := func(c queue.Command) {
		applied := make(chan error, 1)
		log.Propose(queue.EncodeCommands(c), func(results []queue.Result, err error) {
			if err == nil && results[0].Status != queue.Applied {
				err = fmt.Errorf("%+v has the status %v", c, results[0].Status)
			}
			applied <- err
		})
		must(t, <-applied)
	}
	awaitConfirms := func() {
		for deadline := time.Now().Add(time.Minute); confirms.count() < published; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("%d of %d messages were confirmed", confirms.count(), published)
			}
		}
	}

	for _, id := range queues {
		apply(queue.Configure{Queue: id, Settings: queue.Settings{Name: fmt.Sprint(id)}})
	}
	for round := range uint64(rounds) {
		held := someQueues()
		for _, id := range held {
			apply(queue.Relocate{Queue: id, Number: round + 1, Step: queue.Hold})
		}
		for _, id := range held {
			for range perRound / len(held) {
				publish(someQueues())
			}
			apply(queue.Relocate{Queue: id, Number: round + 1, Step: queue.Arrive})
			apply(queue.Relocate{Queue: id, Number: round + 1, Step: queue.Serve})
		}
	}
	awaitConfirms()

	must(t, confirms.err)
	for tag, n := range confirms.seen {
		if n != 1 {
			t.Errorf("message %d was confirmed %d times", tag, n)
		}
	}
	synctest.Wait()
	e.mu.RLock()
	defer e.mu.RUnlock()
	for target, s := range e.sessions {
		if n := s.unconfirmed.taken(); n != 0 {
			t.Errorf("the session of %+v still counts %d unconfirmed bytes", target, n)
		}
	}
	for _, id := range queues {
		if got := storedBodies(t, log, id); !slices.Equal(got, want[id]) {
			t.Errorf("queue %d has %v, want %v", id, got, want[id])
		}
	}
}

// The end of a detour appends its batches behind newer ones.
func TestOldBatchBehindANewOneIsAwaitedAndTimesOut(t *testing.T) {
	s, result := newSession(newEdge(t, &local{}), Target{Group: 1}), make(publishResult, 1)
	cutoff := time.Now()
	s.flights = []*flight{
		{begun: cutoff.Add(time.Second)},
		{begun: cutoff.Add(-time.Second), receipts: []confirm.Receipt{{Confirms: result, MayFail: true}}},
	}
	if !s.hasPublishesUpTo(cutoff) {
		t.Error("the old batch is not awaited")
	}
	if s.hasPublishesUpTo(cutoff.Add(-time.Minute)) {
		t.Error("later batches are awaited")
	}
	s.failTimedOut(cutoff)
	if len(result) == 0 || !errors.Is(<-result, ErrUnanswered) {
		t.Error("the old batch has not timed out")
	}
}

func storedBodies(t *testing.T, log *transient.Log, id queue.ID) (bodies []string) {
	var items []queue.Item
	log.Locked(func(s *queue.State) {
		for it, ok := s.Queue(id).After(0); ok; it, ok = s.Queue(id).After(it.Seq) {
			items = append(items, it)
		}
	})
	for _, it := range items {
		m, _, err := log.Message(it.Ref)
		must(t, err)
		bodies = append(bodies, string(m.Body))
	}
	return bodies
}
