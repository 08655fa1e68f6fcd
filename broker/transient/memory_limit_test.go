package transient

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Deleting a queue frees the memory of its pending dead letters, so waiting publishers can proceed.
func TestQueueDeletionFreesDeadLetterMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewLog(1<<20, func([]queue.ID) {})
		propose := func(batch []byte) (done *bool) {
			done = new(bool)
			l.Propose(batch, func([]queue.Result, error) { *done = true })
			return done
		}
		publish := func(to queue.ID, session, seq uint64) (done *bool) {
			var b queue.Builder
			b.Add([]queue.ID{to}, &queue.Message{Body: make([]byte, 16<<10), TTL: queue.NoTTL})
			return propose(b.Seal(queue.Session{Incarnation: session, Epoch: 1}, seq))
		}
		propose(queue.EncodeCommands(queue.Configure{Queue: q1, Settings: queue.Settings{DeadLetters: true}}, queue.Configure{Queue: q2}))
		n := uint64(1)
		for *publish(q1, 1, n) {
			n++
		}
		propose(queue.EncodeCommands(queue.Settle{Queue: q1, Kind: queue.Reject, Ranges: []queue.Range{{First: 1, Last: n}}, Bytes: queue.UnknownBytes}))
		other := publish(q2, 2, 1)
		time.Sleep(time.Minute)
		if *other {
			t.Fatal("the log was not full")
		}
		propose(queue.EncodeCommands(queue.Forget{Queue: q1}))
		time.Sleep(time.Minute)
		if !*other {
			t.Errorf("the publisher still waits; %d bytes are kept of %d", l.kept, l.limit)
		}
	})
}

// If dead letters keep multiplying through fan-out, the log eventually rejects them. They then stay in their source queue.
func TestDeadLetterFanOutIsBounded(t *testing.T) {
	l := NewLog(1<<20, func([]queue.ID) {})
	refused := 0
	for i := range uint64(1000) {
		var b queue.Builder
		b.Add([]queue.ID{queue.ID(i%100 + 1)}, &queue.Message{Body: make([]byte, 16<<10), TTL: queue.NoTTL, Hops: 1, Moves: true, Passed: true})
		l.Propose(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, i+1), func(answers []queue.Result, _ error) { refused += len(answers[0].Refused) })
	}
	if most := 2*l.limit + l.limit/stepParts; l.kept > most || l.kept < l.limit {
		t.Errorf("%d bytes are kept, the limit is %d", l.kept, l.limit)
	}
	if want := 1000 - len(l.batches); refused != want {
		t.Errorf("%d letters were refused, want %d", refused, want)
	}
}
