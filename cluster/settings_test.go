package cluster

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/transient"
)

func TestReconcilerDoesNotApplyQueueSettingsFromStaleDefinitions(t *testing.T) {
	top := topology.New()
	declared, err := top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "q", Durable: true, Group: 7}})
	if err != nil {
		t.Fatal(err)
	}
	top.SetAppliedIndex(5)
	defined, stored := top.Settings(declared.Queue), queue.Settings{Name: "q", DeadLetters: true}
	for name, c := range map[string]struct {
		meta     Meta
		revision uint64 // revision of the group's settings
		want     queue.Settings
		err      error
	}{
		"current definitions":                       {definedHere{top}, 4, defined, nil},
		"stale definitions with a higher revision":  {behind{definedHere{top}}, 4, stored, leader.ErrUnavailable},
		"after a forced recovery of the meta group": {definedHere{top}, 9, defined, nil},
	} {
		t.Run(name, func(t *testing.T) {
			log, logger := transient.NewLog(1<<20, func([]queue.ID) {}), slog.New(slog.DiscardHandler)
			engine := leader.New(leader.Config{Log: log, Logger: logger})
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error)
			go func() { ended <- engine.Run(ctx) }()
			defer func() { cancel(); <-ended }()
			if err := engine.Revise(ctx, queue.Revise{Queue: declared.Queue.ID, Revision: c.revision, Settings: stored}); err != nil {
				t.Fatal(err)
			}
			r := newReconciler(7, leader.EdgeID{Node: "a@1", Epoch: 1}, c.meta, log, engine, logger)
			if err := r.pass(ctx); !errors.Is(err, c.err) {
				t.Errorf("pass returned %v, want %v", err, c.err)
			}
			if !r.hasSettings(queue.Revise{Queue: declared.Queue.ID, Settings: c.want}) {
				t.Errorf("the queue does not have the settings %+v", c.want)
			}
		})
	}
}
