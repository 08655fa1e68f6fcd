package leader_test

import (
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"weak"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
)

// delayedLog keeps one proposal waiting, as a slow replication does.
type delayedLog struct {
	*transient.Log
	delaying atomic.Bool
	resume   chan struct{}
}

func (l *delayedLog) Propose(batch []byte, done func([]queue.Result, error)) {
	if !l.delaying.Swap(false) {
		l.Log.Propose(batch, done)
		return
	}
	go func() {
		<-l.resume
		l.Log.Propose(batch, done)
	}()
}

// The log entry has its own copy of the messages. Keeping both during replication would double the memory of a large transaction.
func TestTransactionRequestIsFreedBeforeTheCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		r.end()
		log := &delayedLog{resume: make(chan struct{})}
		r.start(leader.Config{Log: log})
		synctest.Wait()
		log.delaying.Store(true)

		var request weak.Pointer[byte]
		encode := func() []byte {
			var b queue.Builder
			b.Add([]queue.ID{q1}, &queue.Message{Body: make([]byte, 1<<20), TTL: -1})
			messages := b.SealCarried()
			request = weak.Make(&messages[0])
			return messages
		}
		status := make(chan queue.TxStatus, 1)
		go func() {
			commit := queue.Tx{Step: queue.TxCommit, ID: queue.TxID{Coordinator: queue.Session{Incarnation: 1, Epoch: 1}, Number: 1}}
			result, err := r.engine.Transact(t.Context(), leader.TxRequest{Command: commit, Messages: encode()})
			if err != nil {
				t.Error(err)
			}
			status <- result.Status
		}()
		synctest.Wait()
		runtime.GC()
		if request.Value() != nil {
			t.Error("the request's messages are still in memory while their log entry is replicated")
		}
		close(log.resume)
		if got := <-status; got != queue.TxCommitted || r.messages() != 1 {
			t.Errorf("the transaction has the status %v and stored %d messages", got, r.messages())
		}
	})
}
