package membership

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/membership/memnet"
)

func TestMemberRespondsToProbesOnlyWhileItIsRunning(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		a, b, c := trio(t, net)
		if !a.Responds(t.Context(), id("beta", 'b')) {
			t.Error("a running member does not respond")
		}
		stopping := time.AfterFunc(20*time.Millisecond, c.stop)
		defer stopping.Stop()
		if a.Responds(t.Context(), id("gamma", 'c')) {
			t.Error("a member that is leaving responds")
		}
		b.kill()
		began := time.Now()
		if a.Responds(t.Context(), id("beta", 'b')) || time.Since(began) > 700*time.Millisecond {
			t.Errorf("a killed member responds, or the answer took %v", time.Since(began))
		}
	})
}

func TestIndirectlyReachableMemberStaysAlive(t *testing.T) {
	for name, both := range map[string]bool{"both directions": true, "one direction": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, net *memnet.Network) {
				a, b, c := trio(t, net)
				time.Sleep(time.Second)
				before := slices.Concat(a.heard(), b.heard(), c.heard())
				net.Cut("10.0.0.1", "10.0.0.3")
				if both {
					net.Cut("10.0.0.3", "10.0.0.1")
				}
				time.Sleep(5 * time.Minute)
				if after := slices.Concat(a.heard(), b.heard(), c.heard()); !slices.Equal(before, after) {
					t.Errorf("events %v, before the cut %v", after, before)
				}
			})
		})
	}
}

func TestProcessWithAnOlderEpochLearnsThatItIsSuperseded(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		var older, newer atomic.Bool
		start(t, net, "10.0.0.1", "alpha", 'a', nil)
		start(t, net, "10.0.0.2", "beta", 'b', func(c *Config) { c.Epoch, c.Superseded = 7, func(string) { newer.Store(true) } })
		time.Sleep(5 * time.Second)
		start(t, net, "10.0.0.3", "beta", 'b', func(c *Config) { c.Epoch, c.Superseded = 3, func(string) { older.Store(true) } })
		time.Sleep(5 * time.Second)
		if !older.Load() || newer.Load() {
			t.Errorf("superseded: the older process %t, the newer one %t", older.Load(), newer.Load())
		}
	})
}

func TestStoppingACloneDoesNotMarkTheOriginalNodeAsDead(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		a, _, _ := trio(t, net)
		time.Sleep(time.Second)
		before := a.heard()
		copied := start(t, net, "10.0.0.4", "gamma", 'c', nil)
		time.Sleep(time.Second)
		copied.SkipLeaveNotice()
		copied.stop()
		time.Sleep(10 * time.Second)
		if after := a.heard(); !slices.Equal(before, after) {
			t.Errorf("events %v, before the copy started %v", after, before)
		}
	})
}
