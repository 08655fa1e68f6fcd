package edge

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// Committing a prepared transaction writes its messages to the log again. The copies must keep the deduplication and scheduling fields.
func TestPreparedMessagesAreDeduplicatedAndScheduled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTxRig(t)
		window := queue.Deduplication{TTL: 60_000, Size: 10}
		r.configure(txLocal, queue.Settings{Deduplication: window})
		properties, err := wire.Properties{MessageID: "id"}.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		byQueue, byExchange, scheduled := routed("a", txLocal), routed("b", txRight), routed("c", txInput)
		byQueue.Message.Properties, byExchange.Message.Properties = properties, properties
		byExchange.Message.DuplicateCheck = queue.NewDuplicateCheck(queue.ExchangeWindow{Exchange: 1, Settings: window})
		scheduled.Message.Extensions = queue.Extensions(nil).WithDue(time.Now().Add(time.Hour).UnixMilli(), "")
		primary := routed(string(make([]byte, 1000)), txLeft)
		for range 2 {
			must(t, r.edge().Commit(r.ctx, Transaction{Messages: []queue.Routed{byQueue, byExchange, scheduled, primary}}))
		}
		r.want(txLocal, "a")
		r.want(txRight, "b")
		r.want(txInput)
		r.groups[1].Locked(func(s *queue.State) {
			if n := s.Queue(txInput).Scheduled(); n != 2 {
				t.Errorf("%d messages are scheduled, want 2", n)
			}
		})
	})
}

func TestCommittedAckUnblocksItsMessageGroup(t *testing.T) {
	for _, fault := range []txFault{noFault, replyLost} { // replyLost tests a new leader that inherits a prepared part
		synctest.Test(t, func(t *testing.T) {
			r := newTxRig(t)
			r.configure(txInput, queue.Settings{GroupKey: "routing-key"})
			first, second := routed("a", txInput), routed("b", txInput)
			first.Message.RoutingKey, second.Message.RoutingKey = "key", "key"
			must(t, r.edge().Commit(r.ctx, Transaction{Messages: []queue.Routed{first, second}}))
			r.inject(func(step int) txFault { return map[int]txFault{0: fault}[step] })
			for range 2 {
				tx, ok := r.take(r.edge(), leader.Ack, txLeft)
				if _, overtaken := r.take(r.edge(), leader.Ack); !ok || overtaken {
					t.Fatalf("the first consumer got a message: %v, the second: %v", ok, overtaken)
				}
				must(t, r.edge().Commit(r.ctx, tx))
			}
			r.want(txLeft, "a", "b")
		})
	}
}
