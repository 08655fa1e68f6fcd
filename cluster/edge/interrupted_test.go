package edge

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func TestInterruptedMessageOperationNeverReportsAWrongCount(t *testing.T) {
	for fault, want := range map[txFault]error{noFault: nil, stepLost: nil, replyLost: leader.ErrUnavailable} {
		synctest.Test(t, func(t *testing.T) {
			r := newTxRig(t)
			must(t, r.edge().Publish(r.ctx, []queue.ID{txLeft}, &queue.Message{TTL: queue.NoTTL}, confirm.Receipt{}))
			synctest.Wait()
			r.mu.Lock()
			r.settleFault = fault
			r.mu.Unlock()
			got, err := r.edge().Operate(r.ctx, txLeft, leader.Operation{Numbers: []uint64{1, 1}})
			if !errors.Is(err, want) || (err == nil && got.Done != 1) {
				t.Errorf("fault %d: %+v, %v, want the error %v", fault, got, err, want)
			}
		})
	}
}
