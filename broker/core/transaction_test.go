package core_test

import (
	"context"
	"testing"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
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
