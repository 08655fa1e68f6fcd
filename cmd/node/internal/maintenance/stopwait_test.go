package maintenance

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitEndsOnlyIfEveryRunningNodeKeepsWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var announced atomic.Bool
		others := false
		w := &StopWait{announce: announced.Store, othersWait: func() bool { return others }}
		endsWithin := func(d time.Duration) bool {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
				if w.Renew() {
					return true
				}
			}
			return false
		}
		if endsWithin(time.Hour) || !announced.Load() {
			t.Fatalf("another node stays, but the wait ended or was not announced (%v)", announced.Load())
		}
		for range 2 { // a returning node restarts the grace period
			others = true
			if endsWithin(stopWaitGrace) {
				t.Fatal("the wait ended within the grace period")
			}
			others = false
			w.Renew()
		}
		others = true
		w.Renew()
		time.Sleep(2 * stopWaitGrace)
		if announced.Load() || w.Renew() {
			t.Fatal("an abandoned wait still counts")
		}
		if !endsWithin(stopWaitGrace + time.Second) {
			t.Fatal("all running nodes wait, but the wait does not end")
		}
	})
}
