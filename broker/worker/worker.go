// Package worker runs shovels and federation links. Each of these workers runs on one node of the cluster. The package does not know what a
// worker does: a Provider derives the workers from the definitions and runs them.
//
// The meta group's leader assigns every worker to a process (see broker/workerstate). Each node's Supervisor runs its assigned workers and
// restarts them with backoff. It stops them if the node has been without the metadata lease for workerstate.FenceAfter. A worker's new
// owner waits until the previous owner has released the worker, has exited, or has had time to notice the loss of its lease.
//
// When a suspended process resumes, it can move a few messages before its next lease check. This can duplicate messages but cannot lose
// them. Checkpoints from that process are refused.
//
// A change of the definitions makes the catalog list only the workers that it can affect. The supervisor then passes over all workers of
// its node, but allocates nothing for the unchanged ones.
//
// # Locks
//
// The order is catalog.mu, changeTracker.mu, and meta's state lock. catalog.mu also precedes Supervisor.mu, which precedes slot.mu and
// then the locks of a worker's statistics. None of them is held during a call to the Store.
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

// errClosed stops a worker when the cluster closes. As in a shutdown, the worker must stop at once, and may save a last checkpoint.
var errClosed error = closedError{}

type closedError struct{}

func (closedError) Error() string { return "the cluster admits no clients" }
func (closedError) Unwrap() error { return ErrShutdown }

// ErrFinished means that a worker has completed its job. The supervisor then deletes the worker's runtime parameter.
var ErrFinished = errors.New("finished")

// Provider defines and runs the workers of one kind.
type Provider interface {
	// Specs lists the defined workers, including paused and malformed workers. Every node calls Specs with the definitions read-locked, so
	// Specs must be fast and depend only on t. The call is skipped if a change cannot affect a shovel or federation link, if the
	// cluster is below level 3, or if no shovel or federation upstream exists.
	Specs(t *topology.Topology) []Spec
	// Run makes one attempt to run a worker. It returns on failure or when ctx ends. The error is shown to operators and must contain no
	// secrets. After ctx ends, Run must return within 20 s, or within 2 s if context.Cause(ctx) is ErrFenced or ErrShutdown.
	Run(ctx context.Context, spec Spec, h *Handle) error
}

// Spec is the definition of a worker.
type Spec struct {
	Key Key
	// Parameter names the runtime parameter in Key.VHost that defines the shovel or federation upstream. Pausing the parameter pauses the
	// worker. Changing the parameter restarts the worker and resets the checkpoint.
	Parameter string
	// Definition holds the provider's settings. Any change, detected by reflect.DeepEqual, restarts the worker.
	Definition any
	// Info holds fields for status reports and events. It is derived from the definition and contains no secrets.
	Info map[string]any
	// ReconnectDelay is the initial retry delay. If it is 0, a failed worker stays down until a restart or a definition change.
	ReconnectDelay time.Duration
	// KeepCheckpoint keeps the checkpoint when the parameter changes.
	KeepCheckpoint bool
	// KeepCheckpointPrefix, if set, keeps the checkpoint when the parameter changes, provided that it starts with this prefix.
	KeepCheckpointPrefix string
	// Sticky excludes the worker from rebalancing. Set it if the worker can miss messages while stopped.
	Sticky bool
	// Leftovers describes the worker's resources on another broker, and contains no secrets. The supervisor logs it as a warning if the
	// worker is deleted without calling Handle.CleanedUp, for example because it was paused and had no chance to clean up.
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

// Definitions gives access to this node's copy of the definitions. It is implemented by meta.Meta.
type Definitions interface {
	View(read func(*topology.Topology))
	Watch(changed func([]topology.Change))
}
