package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/cluster/edge"
)

// No reconciler runs in this test, so a policy change reaches the queue leader only through pushSettings.
func TestAPolicyChangeSucceedsOnlyWhenItIsInEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		top, logger := topology.New(), slog.New(slog.DiscardHandler)
		top.SetLevel(level.Fourth)
		top.SetAppliedIndex(1)
		declared, err := top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "q", Durable: true, Group: 7}})
		if err != nil {
			t.Fatal(err)
		}
		log := transient.NewLog(1<<20, func([]queue.ID) {})
		engine, ended := leader.New(leader.Config{Log: log, Logger: logger}), make(chan error)
		ctx, cancel := context.WithCancel(t.Context())
		go func() { ended <- engine.Run(ctx) }()
		defer func() { cancel(); <-ended }()
		var reachable string
		engines := &Engines{LeaderOf: func(uint64) (string, bool) { return reachable, true }}
		engines.add(7, 1, engine, nil)
		d := NewDefinitions(DefinitionsConfig{Meta: definedHere{top}, Logger: logger, Edge: edge.New(edge.Config{
			Self: leader.EdgeID{Node: "a"}, Local: engines,
			Locate: func(queue.ID) (edge.Target, bool) { return edge.Target{Group: 7}, true },
		})})
		limit := func(n int64) topology.Command {
			return topology.SetPolicy{VHost: "/", Policy: policy.Policy{Name: "p", Pattern: "q", ApplyTo: "queues", Definition: map[string]any{"max-length": n}}}
		}
		for _, step := range []struct {
			name, leader string
			command      topology.Command
			err          error
			limit        int64
		}{
			{"set", "a", limit(1), nil, 1},
			{"raised during a partition", "", limit(9), policy.ErrPending, 1},
			{"repeated during the partition", "", limit(9), leader.ErrUnavailable, 1},
			{"repeated after the partition", "a", limit(9), nil, 9},
			{"cleared during a partition", "", topology.ClearPolicy{VHost: "/", Name: "p"}, leader.ErrUnavailable, 9},
		} {
			reachable = step.leader
			_, err := d.Apply(ctx, step.command)
			var got int64
			log.Locked(func(s *queue.State) {
				if q := s.Queue(declared.Queue.ID); q != nil {
					got = q.Settings().MaxLength.N
				}
			})
			if !errors.Is(err, step.err) || got != step.limit {
				t.Errorf("%s: %v with the limit %d, want %v with %d", step.name, err, got, step.err, step.limit)
			}
		}
	})
}

type definedAtLevel6 struct{ definedHere }

func (definedAtLevel6) Level() uint64 { return level.Sixth }

// Each request takes a goroutine, and thousands of them would delay those of clients.
func TestPolicyForManyQueuesIsPushedInBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const batches = 3
		top, logger := topology.New(), slog.New(slog.DiscardHandler)
		top.SetAppliedIndex(1)
		for i := range batches * reviseAtOnce {
			if _, err := top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: fmt.Sprint("q", i), Durable: true, Group: 7}}); err != nil {
				t.Fatal(err)
			}
		}
		log := transient.NewLog(1<<20, func([]queue.ID) {})
		engine, ended := leader.New(leader.Config{Log: log, Logger: logger}), make(chan error)
		ctx, cancel := context.WithCancel(t.Context())
		go func() { ended <- engine.Run(ctx) }()
		defer func() { cancel(); <-ended }()
		var requests atomic.Int64
		engines := &Engines{LeaderOf: func(uint64) (string, bool) { requests.Add(1); return "a", true }}
		engines.add(7, 1, engine, nil)
		d := NewDefinitions(DefinitionsConfig{Meta: definedAtLevel6{definedHere{top}}, Logger: logger, Edge: edge.New(edge.Config{
			Self: leader.EdgeID{Node: "a"}, Local: engines,
			Locate: func(queue.ID) (edge.Target, bool) { return edge.Target{Group: 7}, true },
		})})
		p := policy.Policy{Name: "p", Pattern: "q", ApplyTo: "queues", Definition: map[string]any{"max-length": int64(1)}}
		if _, err := d.Apply(ctx, topology.SetPolicy{VHost: "/", Policy: p}); err != nil {
			t.Fatal(err)
		}
		log.Locked(func(s *queue.State) {
			if s.QueueCount() != batches*reviseAtOnce || s.Applies() != batches || requests.Load() != batches {
				t.Errorf("%d queues have settings after %d requests and %d log entries", s.QueueCount(), requests.Load(), s.Applies())
			}
		})
	})
}
