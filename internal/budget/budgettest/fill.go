package budgettest

import (
	"testing"

	"github.com/warrenmq/warren/internal/budget"
)

// Fill uses up b with memory of the virtual host "/" that is never released. A simulated publisher holds the turn to overdraw
// the budget until passTurn is called. A simulated consumer waits for delivery memory.
func Fill(t *testing.T, b *budget.Budget) (passTurn func()) {
	limit := b.Status().Limit
	for _, use := range []budget.Use{budget.Unacked, budget.Delivering, budget.Definitions, budget.Receiving} {
		b.Account(use, "/").Charge(limit)
	}
	b.Account(budget.Delivering, "/").Request(limit, func() {})
	finisher := b.Buffer("/", nil)
	finisher.Resize(budget.Need{Partial: limit})
	t.Cleanup(finisher.Close)
	return finisher.Close
}
