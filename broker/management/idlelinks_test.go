package management

import (
	"context"
	"log/slog"

	"github.com/warrenmq/warren/broker/federation"
	"github.com/warrenmq/warren/broker/shovel"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/broker/workerstate"
)

// exampleLinkID identifies the link that federate creates.
const exampleLinkID = "ecc32017e403"

// federate links the exchange x to the upstream p.
func (w *world) federate() {
	w.steps([]step{
		{`PUT /api/parameters/federation-upstream/%2F/p {"value":{"uri":"amqp://h"}}`, 201, ""},
		{`PUT /api/policies/%2F/federate {"pattern":"^x$","definition":{"federation-upstream":"p"},"apply-to":"exchanges"}`, 201, ""},
	})
}

// idleSupervisor lists the world's current shovels and federation links, and runs none of them.
func (w *world) idleSupervisor() func() *worker.Supervisor {
	definitions := &unwatched{world: w}
	s := worker.New(worker.Config{
		Store: emptyWorkerStore{}, Definitions: definitions, Logger: slog.New(slog.DiscardHandler),
		Providers: map[worker.Kind]worker.Provider{worker.Shovel: &shovel.Provider{}, worker.Federation: federation.NewProvider(federation.Config{})},
	})
	return func() *worker.Supervisor {
		definitions.changed([]topology.Change{{Kind: topology.Reset}})
		return s
	}
}

// unwatched keeps the supervisor's callback, because a world reports no changes.
type unwatched struct {
	*world
	changed func([]topology.Change)
}

func (u *unwatched) Watch(changed func([]topology.Change)) { u.changed = changed }

// emptyWorkerStore accepts every command and assigns nothing. Its other methods are only for a running supervisor.
type emptyWorkerStore struct{ worker.Store }

func (emptyWorkerStore) Watch(func())                       {}
func (emptyWorkerStore) Read(read func(*workerstate.State)) { read(workerstate.New()) }
func (emptyWorkerStore) Apply(context.Context, []workerstate.Command) ([]bool, error) {
	return []bool{true}, nil
}
