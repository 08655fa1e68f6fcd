package core_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
)

type committerFunc func() error

func (f committerFunc) Commit(context.Context, []queue.Routed, []core.Settlement) error { return f() }

func TestATransactionCountsAgainstTheBufferLimitUntilItsCommitEnds(t *testing.T) {
	const limit = 1 << 20
	finish := make(chan error)
	withQueue(t, func(cfg *core.Config) {
		cfg.AssemblyBytes, cfg.MaxMessageBytes = limit, limit
		cfg.Committer = committerFunc(func() error { return <-finish })
	}, func(f *fixture) {
		properties := []byte{0, 0}
		p := &core.Publication{
			Message: queue.Message{RoutingKey: "q", Properties: properties, Body: make([]byte, limit/2)},
			View:    *message.Stored(properties),
		}
		tx := f.session.Begin()
		if err := f.session.Route(f.ctx, p); err != nil {
			f.Fatal(err)
		}
		if err := tx.Add(p); err != nil {
			f.Fatal(err)
		}
		var during error
		waiting := func() {
			during = f.client.Reserve(limit / 2)
			finish <- nil
		}
		if err := tx.Commit(f.ctx, core.CommitHooks{Waiting: waiting}); err != nil {
			f.Fatal(err)
		}
		if during == nil {
			f.Fatal("the messages were not counted during the commit")
		}
		if err := f.client.Reserve(limit); err != nil {
			f.Errorf("after the commit: %v", err)
		}
	})
}

func TestACommitThatItsClientHasAbandonedStaysInTheMemoryBudget(t *testing.T) {
	for _, disconnects := range []bool{false, true} {
		memory := budget.New(1 << 30)
		held := func() int64 { return memory.Status().Uses[budget.Transactions].Bytes }
		var finish chan error
		withQueue(t, func(cfg *core.Config) {
			cfg.Memory, cfg.Committer = memory, committerFunc(func() error { return <-finish })
		}, func(f *fixture) {
			finish = make(chan error)
			properties := []byte{0, 0}
			p := &core.Publication{
				Message: queue.Message{RoutingKey: "q", Properties: properties, Body: make([]byte, 64<<10)},
				View:    *message.Stored(properties),
			}
			tx := f.session.Begin()
			if err := errors.Join(f.session.Route(f.ctx, p), tx.Add(p)); err != nil {
				f.Fatal(err)
			}
			ctx, abandon := context.WithCancel(f.ctx)
			if err := tx.Commit(ctx, core.CommitHooks{Waiting: abandon}); !errors.Is(err, context.Canceled) {
				f.Errorf("Commit returned %v", err)
			}
			if disconnects {
				f.client.Close()
			}
			during := held()
			close(finish)
			synctest.Wait()
			if !disconnects {
				f.client.Attend(f.ctx)
			}
			if during == 0 || held() != 0 {
				f.Errorf("%d bytes were counted during the commit, and %d after it", during, held())
			}
		})
	}
}
