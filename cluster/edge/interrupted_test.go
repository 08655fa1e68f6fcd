package edge

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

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

// If the first attempt cancels a message or makes it due, the retry finds nothing. A count of zero would tell the client that nothing changed.
func TestInterruptedScheduleChangeNeverReportsThatNothingChanged(t *testing.T) {
	for _, cancel := range []bool{false, true} {
		for fault, want := range map[txFault]error{noFault: nil, stepLost: nil, replyLost: leader.ErrUnavailable} {
			synctest.Test(t, func(t *testing.T) {
				r := newTxRig(t)
				inAnHour := queue.Extensions(nil).WithDue(time.Now().Add(time.Hour).UnixMilli(), "")
				must(t, r.edge().Publish(r.ctx, []queue.ID{txLeft}, &queue.Message{TTL: queue.NoTTL, Extensions: inAnHour}, confirm.Receipt{}))
				synctest.Wait()
				r.mu.Lock()
				r.settleFault = fault
				r.mu.Unlock()
				count, err := r.edge().ChangeScheduled(r.ctx, txLeft, leader.ScheduleChange{Numbers: queue.Range{First: 1, Last: 1}, Cancel: cancel})
				if !errors.Is(err, want) || (err == nil && count != 1) {
					t.Errorf("cancel %v, fault %d: count %d, %v, want the error %v", cancel, fault, count, err, want)
				}
			})
		}
	}
}
