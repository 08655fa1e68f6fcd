package transient

import (
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

func TestPreparedTransactionCanFinishAfterBeingSpilledToDisk(t *testing.T) {
	withSpiller(t, func(t *testing.T, s *spilling) {
		step := func(step queue.TxStep, b *queue.Builder, want queue.TxStatus) {
			t.Helper()
			c := queue.Tx{Step: step, ID: queue.TxID{Coordinator: queue.Session{Incarnation: 2, Epoch: 1}, Number: 1}, Peers: []queue.TxTarget{{Group: 1}}}
			s.log.Propose(queue.EncodeMixed(b.SealCarried(), c), func(answers []queue.Result, err error) {
				if err != nil || answers[0].Tx.Status != want {
					t.Fatalf("step %d returned %+v, %v", step, answers, err)
				}
			})
		}
		var b queue.Builder
		b.Add([]queue.ID{q2}, &queue.Message{Body: []byte("prepared"), TTL: queue.NoTTL})
		step(queue.TxPrepare, &b, queue.TxPrepared)
		ref := queue.Ref{Index: s.log.lastIndex()}
		s.fill(200, 10<<10)
		s.ack(q1, 1, 200)
		settle(10 * checkEvery) // give the spiller time to reclaim everything but the prepared message
		if _, fromDisk, err := s.log.Message(ref); !fromDisk || err != nil {
			t.Fatalf("the prepared message is on disk: %v, %v", fromDisk, err)
		}
		encoded, err := s.log.Encoded(ref)
		if err == nil {
			err = b.AddEncoded([]queue.ID{q2}, encoded)
		}
		if err != nil {
			t.Fatal(err)
		}
		step(queue.TxFinish, &b, queue.TxCommitted)
		s.expect(q2, 1, []byte("prepared"))
		settle(10 * checkEvery)
		if files, _ := s.disk.usage(); files > 0 {
			t.Errorf("%d files are left", files)
		}
	})
}
