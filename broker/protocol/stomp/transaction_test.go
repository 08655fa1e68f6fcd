package stomp

import (
	"context"
	"reflect"
	"testing"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

type commitFunc func([]queue.Routed, []core.Settlement) error

func (f commitFunc) Commit(_ context.Context, messages []queue.Routed, settlements []core.Settlement) error {
	return f(messages, settlements)
}

func TestCommitIsOneAtomicTransaction(t *testing.T) {
	for result, want := range map[error]string{
		nil: "",
		&leader.TxAbortedError{TxRefusal: queue.TxRefusal{Reason: queue.TxQueueFull}}: "transaction aborted, nothing was committed: a queue is full",
		leader.ErrTxUnknown:    "transaction outcome unknown",
		leader.ErrTxUnfinished: "transaction committed, but not yet visible in every queue",
	} {
		run(t, func(t *testing.T, r *rig) {
			r.coreCfg.Committer = commitFunc(func(messages []queue.Routed, settlements []core.Settlement) error {
				for i := range settlements {
					settlements[i].Subscription = nil
				}
				settled := []core.Settlement{
					{Outcome: leader.Ack, Ranges: []queue.Range{{First: 1, Last: 2}}},
					{Outcome: leader.Reject, Ranges: []queue.Range{{First: 3, Last: 3}}},
				}
				if len(messages) != 1 || !reflect.DeepEqual(settlements, settled) {
					t.Errorf("the transaction has %d messages and the settlements %+v", len(messages), settlements)
				}
				return result
			})
			a := r.connect()
			a.send("SUBSCRIBE|id:1|destination:in|ack:client")
			var ids []string
			for range 4 {
				r.Put("/", "in", "job")
				ids = append(ids, a.expect("MESSAGE").Header("ack"))
			}
			ack := "ACK|transaction:t|id:" + ids[1]
			a.send("BEGIN|transaction:t", ack, ack, "NACK|transaction:t|requeue:false|id:"+ids[2], "SEND|destination:out|transaction:t", "COMMIT|transaction:t|receipt:commit")
			if result != nil {
				a.expectLast("ERROR|receipt-id:commit||" + want)
				return
			}
			a.expect("RECEIPT|receipt-id:commit")
			if n := r.Held("/", "in"); n != 4 {
				t.Errorf("%d deliveries were settled again after the commit", 4-n)
			}
			a.send("ACK|id:" + ids[2])
			a.expectLast("ERROR||unknown delivery tag")
		})
	}
}

func TestCommitIsNotAtomicBelowLevel3(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.SetLevel(2)
		r.coreCfg.Committer = commitFunc(func([]queue.Routed, []core.Settlement) error { return leader.ErrTxUnknown })
		a := r.connect()
		a.send("BEGIN|transaction:t", "SEND|destination:out|transaction:t", "COMMIT|transaction:t|receipt:commit")
		a.expect("RECEIPT|receipt-id:commit")
		if n := r.ready("out"); n != 1 {
			t.Errorf("the queue has %d messages, want 1", n)
		}
	})
}
