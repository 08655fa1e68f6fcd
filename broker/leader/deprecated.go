package leader

import (
	"context"

	"github.com/warrenmq/warren/broker/queue"
)

// Deprecated: Use Outcome.
type Answer = Outcome

// Deprecated: Use BrowsePage.
type Sight = BrowsePage

// Deprecated: Use InFlightBytes.
type Underway = InFlightBytes

// Deprecated: Use ErrDeleting.
var ErrDying = ErrDeleting

// Deprecated: Use CancelResign.
func (e *Engine) Stay() { e.CancelResign() }

// Deprecated: Use StatsOf.
func (e *Engine) These(ctx context.Context, ids []queue.ID) ([]Figures, error) {
	return e.StatsOf(ctx, ids)
}
