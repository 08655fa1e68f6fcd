// Package budgettest prepares memory budgets for tests.
package budgettest

import (
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/internal/budget"
)

// Exhausted returns a budget that consumers have used up. A simulated publisher holds the turn to overdraw it. Calling passTurn ends that
// turn, but the consumers keep their memory. passTurn must run in a synctest bubble. It checks that one publisher was waiting, and that
// this publisher then releases all its memory.
func Exhausted(t *testing.T) (b *budget.Budget, passTurn func()) {
	const limit = 64 << 20
	b = budget.New(limit)
	b.Account(budget.Delivering, "consumers").Charge(limit)
	b.Account(budget.Receiving, "/").Charge(limit)
	finisher := b.Buffer("/", nil)
	finisher.Resize(budget.Need{Partial: limit})
	t.Cleanup(finisher.Close)
	return b, func() {
		t.Helper()
		synctest.Wait()
		if waiting := b.Status().Uses[budget.Receiving].Waiting; waiting != 1 {
			t.Errorf("%d publishers wait for memory, want 1", waiting)
		}
		finisher.Close()
		synctest.Wait()
		if held := b.Status().Uses[budget.Receiving].Bytes - limit; held != 0 {
			t.Errorf("the publisher holds %d bytes after its turn", held)
		}
	}
}
