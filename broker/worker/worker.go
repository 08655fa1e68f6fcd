// Package worker runs shovels and federation links, each on one node of the cluster. It knows nothing of what a
// worker does: a Provider lists the workers that the definitions call for, and runs them.
//
// The meta group's leader assigns every worker to a process (broker/workerstate). Each node's Supervisor runs the
// workers that are assigned to it, restarts them with backoff, and stops them when it has not held the metadata
// lease for workerstate.FenceAfter. The next owner starts only after the previous one has reported that it stopped,
// has exited, or has had the time to notice its lost lease.
//
// A process that is suspended can still move a few messages between its wake-up and its next lease check. That
// duplicates messages but loses none, and its checkpoints are refused.
//
// # Locks
//
// catalog.mu is held while the definitions are read. Supervisor.mu is taken before slot.mu. Neither is held during
// a call to the Store.
package worker

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
)

type (
	// Kind is the type of a worker.
	Kind = workerstate.Kind
	// Key identifies a worker. Its Name appears in logs and as a metric label.
	Key = workerstate.Key
)

// The kinds of workers.
const (
	Shovel     = workerstate.Shovel
	Federation = workerstate.Federation
)

// The causes (context.Cause) with which a worker is stopped.
var (
	ErrDeleted   = errors.New("its definition was deleted")
	ErrChanged   = errors.New("its definition changed")
	ErrPaused    = errors.New("it was paused")
	ErrRestarted = errors.New("a restart was requested")
	ErrMoved     = errors.New("it was assigned to another node")
	ErrFenced    = errors.New("this node cannot verify that it still owns the shovel or link")
	ErrShutdown  = errors.New("this node is shutting down")
)

// ErrFinished is returned by a worker that has done its job. The supervisor then deletes its parameter.
var ErrFinished = errors.New("finished")

// Provider defines and runs the workers of one kind.
type Provider interface {
	// Specs lists the defined workers, including paused and malformed ones. It is called on every node with the definitions
	// read-locked, so it must be fast and depend only on t. It is not called when only bindings change, when the cluster is
	// below level 3, or when there is no shovel or federation upstream.
	Specs(t *topology.Topology) []Spec
	// Run makes one attempt to run a worker, until ctx ends or something fails. Its error is shown to operators and
	// must contain no secrets. After ctx ends, Run must return within 20 s, or 2 s for ErrFenced and ErrShutdown.
	Run(ctx context.Context, spec Spec, h *Handle) error
}

// Spec is the definition of a worker.
type Spec struct {
	Key Key
	// Parameter is the name of the shovel or federation upstream in Key.VHost. Pausing it pauses the worker.
	// Changing it restarts the worker and resets the checkpoint.
	Parameter string
	// Definition holds the provider's settings. Any change, detected by reflect.DeepEqual, restarts the worker.
	Definition any
	// Info holds the status and event fields that are derived from the definition. It contains no secrets.
	Info map[string]any
	// ReconnectDelay is the first delay after a failure. With 0, the worker stays down until it is restarted or changed.
	ReconnectDelay time.Duration
	// KeepCheckpoint keeps the checkpoint when the parameter changes.
	KeepCheckpoint bool
	// KeepCheckpointPrefix, if set, is like KeepCheckpoint, but keeps only a checkpoint with this prefix.
	KeepCheckpointPrefix string
	// Sticky prevents moving the worker merely to balance the nodes. Set it if the worker can miss messages while stopped.
	Sticky bool
	// Leftovers describes the worker's resources on another broker. It contains no secrets. The supervisor includes it in a
	// warning if the worker is deleted without calling Handle.CleanedUp, for example while paused.
	Leftovers string
	// Err is set if the definition is malformed. The worker is not run, and is shown as Failed.
	Err error
}

// Store is the replicated state of all workers. It is implemented by meta.WorkerStore, which documents the methods.
type Store interface {
	Manage(wanted func() []workerstate.Wanted)
	Replan()
	Watch(changed func())
	Read(read func(*workerstate.State))
	Current() bool
	Apply(ctx context.Context, batch []workerstate.Command) (accepted []bool, err error)
}

// Definitions are the definitions that this node has applied. They are implemented by meta.Meta.
type Definitions interface {
	View(read func(*topology.Topology))
	Watch(changed func([]topology.Change))
}
