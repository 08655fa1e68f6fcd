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

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/optional/simulator"
)

// restoredCopies estimates the memory of a topology, as a multiple of the size of its snapshot.
const restoredCopies = 16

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

// Current is the source's read barrier.
func (d *Definitions) Current(ctx context.Context) error { return d.Source.Current(ctx) }

// Apply changes the copy.
func (d *Definitions) Apply(ctx context.Context, c topology.Command) (topology.Result, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.copied == nil {
		if err := d.takeCopy(ctx); err != nil {
			return topology.Result{}, err
		}
	}
	if s, ok := d.Source.(simulator.Simulator); ok {
		return s.Simulate(d.copied, c)
	}
	return d.copied.Apply(c)
}

// takeCopy charges its memory without waiting, because the request may already hold a reservation.
func (d *Definitions) takeCopy(ctx context.Context) error {
	select {
	case d.Turn <- struct{}{}:
	case <-ctx.Done():
		return api.Unavailable(fmt.Errorf("the node is busy with another dry run; try again: %w", ctx.Err()))
	}
	var snapshot []byte
	var level uint64
	d.Source.View(func(t *topology.Topology) { snapshot, level = t.AppendSnapshot(nil), t.Level() })
	copied, err := topology.RestoreTopology(snapshot)
	if err != nil {
		<-d.Turn
		return fmt.Errorf("copy the definitions for a dry run: %w", err)
	}
	copied.SetLevel(level)
	d.copied, d.account = copied, d.Memory.Budget.Account(budget.Queries, "")
	d.account.Charge(restoredCopies * int64(len(snapshot)))
	return nil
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
