package core_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
)

// refusingCommitter aborts the commits that publish to one queue.
type refusingCommitter struct {
	deleted queue.ID
	stored  uint64
}

func (c *refusingCommitter) Commit(_ context.Context, messages []queue.Routed, _ []core.Settlement) error {
	var stored uint64
	for _, m := range messages {
		for _, id := range m.Queues {
			if id == c.deleted {
				return &leader.TxAbortedError{TxRefusal: queue.TxRefusal{Reason: queue.TxQueueDeleted, Queue: id}}
			}
			stored++
		}
	}
	c.stored += stored
	return nil
}

func (f *fixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func TestTransactionCommitsEvenIfATemporaryTargetQueueWasDeleted(t *testing.T) {
	for i, row := range []struct {
		spec      core.QueueSpec
		mandatory bool
		stored    uint64 // messages expected in the other queue; 0 if the commit aborts
	}{
		{core.QueueSpec{Name: "out", Exclusive: true}, false, 1},
		{core.QueueSpec{Name: "out", AutoDelete: true}, false, 1},
		{core.QueueSpec{Name: "out", Exclusive: true}, true, 0},
		{core.QueueSpec{Name: "out"}, false, 0},
	} {
		for _, mode := range []string{"atomic", "background", "not atomic"} {
			t.Run(fmt.Sprint(mode, i), func(t *testing.T) {
				committer := &refusingCommitter{}
				withQueue(t, func(cfg *core.Config) {
					if mode != "not atomic" {
						cfg.Committer = committer
					}
				}, func(f *fixture) {
					_, err := f.session.DeclareQueue(f.ctx, row.spec)
					f.check(err)
					tx, properties := f.session.Begin(), []byte{0, 0}
					for _, key := range []string{"out", "q"} {
						p := &core.Publication{Message: queue.Message{RoutingKey: key, Properties: properties}, View: *message.Stored(properties), Mandatory: row.mandatory}
						f.check(f.session.Route(f.ctx, p))
						f.check(tx.Add(p))
					}
					out := f.backend.Queue("/", "out")
					committer.deleted = out.ID
					_, err = f.backend.Delete(f.ctx, *out, false, false, out.Owner)
					f.check(err)
					if mode == "background" {
						commit := tx.StartCommit(f.ctx, func() {})
						<-commit.Done()
						err = commit.Finish(nil)
					} else {
						err = tx.Commit(f.ctx, core.CommitHooks{})
					}
					ready, _, _ := f.backend.Counts(f.ctx, f.backend.Queue("/", "q").ID)
					if stored := ready + committer.stored; stored != row.stored || (err == nil) != (stored > 0) {
						f.Errorf("%d messages were stored, want %d; error: %v", stored, row.stored, err)
					}
				})
			})
		}
	}
}
