package budget

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
)

// lateOwner collects grants, so that a test can apply them after further updates.
type lateOwner struct {
	budget *Budget
	grants chan func()
}

func (o lateOwner) OpenRecordAccount() (*Account, int64) { return o.budget.Account(Unacked, "/"), 1000 }
func (o lateOwner) RecordsGranted(apply func())          { o.grants <- apply }

func TestAllowancesAgreeWithTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rng := rand.New(rand.NewPCG(1, 2))
		o := lateOwner{New(2 << 20), make(chan func(), 100)}
		var all [4]Allowance
		for round := range 500 {
			for range 6 {
				a, held := &all[rng.IntN(len(all))], rng.IntN(800)*rng.IntN(3)
				a.Update(held, o)
				if a.Limit() < held || (a.Limit() == held && !a.Waiting()) {
					t.Fatalf("round %d: %d records with %+v", round, held, *a)
				}
			}
			for synctest.Wait(); len(o.grants) > 0; {
				(<-o.grants)()
			}
			left := o.budget.Status().Uses[Unacked]
			for _, a := range all {
				left.Bytes -= a.bytes(a.reserved)
				if a.Waiting() {
					left.Waiting--
				}
			}
			if left.Bytes != 0 || left.Waiting != 0 {
				t.Fatalf("round %d: no allowance accounts for %+v", round, left)
			}
		}
	})
}
