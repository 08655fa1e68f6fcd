// Package sandbox has the stand-ins for the cluster's definitions and users in a dry run. They read the cluster's state, and keep all
// changes to themselves.
//
// # Locks
//
// Definitions.mu is taken before meta's state lock.
package sandbox

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/optional/simulator"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// restoredCopies estimates the memory of a topology, as a multiple of the size of its snapshot.
	restoredCopies = 16
	// copyWait limits the wait for the turn and for memory. An import already holds memory, and has a much longer time limit.
	copyWait = 10 * time.Second
)

// Source is the read-only part of the cluster's definitions. It may be a simulator.Simulator.
type Source interface {
	View(func(*topology.Topology))
	Current(ctx context.Context) error
}

// Definitions applies commands to a copy of the definitions, which it takes for the first command. The caller must close it.
type Definitions struct {
	Source Source
	Memory api.Memory
	Turn   chan struct{} // has capacity 1, and is shared by a node's dry runs, so that only one copy exists at a time

	mu      sync.RWMutex
	copied  *topology.Topology
	account *budget.Account
	failure error // of takeCopy
}

// View calls read with the definitions as the commands so far have left them.
func (d *Definitions) View(read func(*topology.Topology)) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.copied == nil {
		d.Source.View(read)
		return
	}
	read(d.copied)
}

// Changed returns the copy, or nil if no command has been applied. The caller must not apply commands while it uses the copy.
func (d *Definitions) Changed() *topology.Topology { return d.copied }

// Current is the source's read barrier.
func (d *Definitions) Current(ctx context.Context) error { return d.Source.Current(ctx) }

// Apply changes the copy.
func (d *Definitions) Apply(ctx context.Context, c topology.Command) (topology.Result, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.copied == nil && d.failure == nil {
		d.failure = d.takeCopy(ctx)
	}
	if d.failure != nil {
		return topology.Result{}, d.failure
	}
	if s, ok := d.Source.(simulator.Simulator); ok {
		return s.Simulate(d.copied, c)
	}
	return d.copied.Apply(c)
}

// Err returns the reason why the definitions could not be copied, or nil.
func (d *Definitions) Err() error {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.failure
}

// takeCopy waits for memory like a request that visits all objects, and then charges the size of the copy.
func (d *Definitions) takeCopy(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, copyWait)
	defer cancel()
	if !wait.Send(ctx, d.Turn, struct{}{}) {
		return api.Unavailable(fmt.Errorf("the node is busy with another dry run; try again: %w", ctx.Err()))
	}
	account, err := d.Memory.Reserve(ctx, d.Memory.Budget.QueryBytes())
	if err == nil {
		d.copied, err = copyOf(d.Source)
	}
	if err != nil {
		account.Close()
		<-d.Turn
		return err
	}
	d.account = account
	account.Set(restoredCopies * int64(len(d.copied.AppendSnapshot(nil))))
	return nil
}

func copyOf(source Source) (copied *topology.Topology, err error) {
	if s, ok := source.(simulator.Simulator); ok {
		copied, err = s.Copy()
	} else {
		var snapshot []byte
		source.View(func(t *topology.Topology) { snapshot = t.AppendSnapshot(nil) })
		copied, err = topology.RestoreTopology(snapshot)
	}
	if err != nil {
		return nil, fmt.Errorf("copy the definitions for a dry run: %w", err)
	}
	source.View(func(t *topology.Topology) { copied.SetLevel(t.Level()) })
	return copied, nil
}

// Close drops the copy.
func (d *Definitions) Close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.copied != nil {
		d.copied = nil
		d.account.Close()
		<-d.Turn
	}
}
