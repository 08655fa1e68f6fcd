package edge

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
)

type publishResult chan error

func (r publishResult) Confirmed(_ []uint64, err error) { r <- err }

func TestAMovedMessageThatNoQueueStoresIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		message queue.Message
		want    error
	}{
		"published":     {},
		"shoveled":      {queue.Message{DuplicateCheck: queue.NeverDuplicate()}, ErrRefused},
		"dead-lettered": {queue.Message{Passed: true}, ErrRefused},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, result := newTxRig(t), make(publishResult, 1)
				e, receipt := r.edge(), confirm.Receipt{Confirms: result}
				must := func(err error) {
					t.Helper()
					if err != nil {
						t.Fatal(err)
					}
				}
				expect := func(when string, want error) {
					t.Helper()
					if err := <-result; !errors.Is(err, want) {
						t.Errorf("%s: %v, want %v", when, err, want)
					}
				}
				must(e.Publish(r.ctx, []queue.ID{txDeleted}, &c.message, receipt))
				expect("the queue is deleted", c.want)
				must(e.Publish(r.ctx, []queue.ID{txDeleted, txLeft}, &c.message, receipt))
				expect("another queue has it", nil)

				_, err := r.peers.Seal(r.ctx, txRight, false, true)
				must(err)
				must(e.Publish(r.ctx, []queue.ID{txRight}, &c.message, receipt))
				synctest.Wait()
				e.deletions.gone(txRight)
				expect("if-empty is deleting the queue", c.want)

				idle := newSession(e, Target{Group: 1}) // it does not run, so it sends nothing
				idle.stop = func() {}
				e.mu.Lock()
				e.sessions[idle.target] = idle
				e.mu.Unlock()
				must(e.Publish(r.ctx, []queue.ID{txLocal}, &c.message, receipt))
				idle.abandon()
				expect("the queue's node fails", c.want)
				must(e.Publish(r.ctx, []queue.ID{txLocal}, &c.message, receipt))
				expect("the queue's node has failed", c.want)
			})
		})
	}
}
