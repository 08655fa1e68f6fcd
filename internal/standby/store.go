// Package standby has the types that the parts of the warm standby share: the stored state, the status and the operator's commands.
// docs/internals/standby.md describes the design, and cmd/node/internal/standby implements it.
package standby

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/internal/standby/pair"
)

// Store keeps a cluster's pair.State. It is implemented by meta.PairStore. After an error other than pair.ErrChanged, a write may
// or may not take effect.
type Store interface {
	// Get returns the state that this node has applied.
	Get() pair.State
	// Current is like Get, but first passes a read barrier.
	Current(ctx context.Context) (pair.State, error)
	// Watch registers a callback that runs after the state has changed, except for its progress. The callback must not block.
	Watch(changed func())
	// Set stores next (see pair.State.Replace) if the stored version is next.Version, and returns the result. It returns once every node
	// has applied the change or lost its lease. If next begins a new copy, the cluster's last queue ID must still be next.UsedIDs.
	Set(ctx context.Context, next pair.State) (pair.State, error)
	// SetProgress stores the progress if the pair's ID, generation and epoch are still those of the given state. It waits only until this
	// node has applied it.
	SetProgress(ctx context.Context, of pair.State, p pair.Progress) error
}

// Update applies change to the current state and stores the result. It starts over if the state changes in between.
func Update(ctx context.Context, store Store, change func(*pair.State) error) (pair.State, error) {
	for {
		s, err := store.Current(ctx)
		if err != nil {
			return s, err
		}
		if err := change(&s); err != nil {
			return s, err
		}
		if s, err = store.Set(ctx, s); !errors.Is(err, pair.ErrChanged) {
			return s, err
		}
	}
}
