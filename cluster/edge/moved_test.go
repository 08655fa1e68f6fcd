package edge

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

type publishResult chan error

func (r publishResult) Confirmed(_ []uint64, err error) { r <- err }

func TestMovedMessageIsRefusedIfNoQueueStoresIt(t *testing.T) {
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

				idle := newSession(e, Target{Group: 1}) // never started, so it sends nothing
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

func TestMovedMessageIsConfirmedIfAnyQueueStoresIt(t *testing.T) {
	// The first two queues are deleted without the edge's knowledge. The edge learns of the third queue's deletion while the message is in
	// flight.
	const forgotten, forgottenToo, justDeleted, sealed, sealedToo = 21, 31, 32, txRight, txLocal
	for name, c := range map[string]struct {
		to   []queue.ID
		want error
	}{
		"sealed in two groups":            {[]queue.ID{sealed, sealedToo}, ErrRefused},
		"deleted and sealed":              {[]queue.ID{txDeleted, sealed}, ErrRefused},
		"forgotten":                       {[]queue.ID{forgotten}, ErrRefused},
		"forgotten in two groups":         {[]queue.ID{forgotten, forgottenToo}, ErrRefused},
		"forgotten and sealed":            {[]queue.ID{sealed, forgottenToo}, ErrRefused},
		"just deleted and sealed":         {[]queue.ID{justDeleted, sealedToo}, ErrRefused},
		"sealed, stored in its group":     {[]queue.ID{txInput, sealedToo}, nil},
		"sealed, stored in another":       {[]queue.ID{txLeft, sealed}, nil},
		"forgotten, stored in its group":  {[]queue.ID{txLeft, forgotten}, nil},
		"just deleted, stored in another": {[]queue.ID{txLeft, justDeleted}, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, result := newTxRig(t), make(publishResult, 1)
			e := r.edge()
			e.target(justDeleted)
			locate := e.cfg.Locate
			e.cfg.Locate = func(id queue.ID) (Target, bool) {
				target, defined := locate(id)
				return target, defined && id != justDeleted
			}
			for _, g := range r.groups[1:] {
				g.Log.Propose(queue.EncodeCommands(queue.Level{Level: level.Fourth}, queue.Seal{Queue: sealed}, queue.Seal{Queue: sealedToo}), func([]queue.Result, error) {})
			}
			for check, want := range map[*queue.DuplicateCheck]error{nil: nil, queue.NeverDuplicate(): c.want} {
				must(t, e.Publish(r.ctx, c.to, &queue.Message{DuplicateCheck: check}, confirm.Receipt{Confirms: result}))
				synctest.Wait()
				e.deletions.gone(sealed)
				e.deletions.gone(sealedToo)
				if err := <-result; !errors.Is(err, want) {
					t.Errorf("%s, moved %t: %v, want %v", name, check != nil, err, want)
				}
			}
		})
	}
}
