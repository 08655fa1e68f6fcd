package membership

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/membership/memnet"
)

func TestBothSidesReportADifferentSecretWhileItLasts(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		a := start(t, net, "10.0.0.1", "alpha", 'a', nil)
		b := start(t, net, "10.0.0.9", "beta", 'b', func(c *Config) { c.Key = otherKey })
		time.Sleep(time.Minute)
		if a.OtherSecret() == "" || b.OtherSecret() == "" {
			t.Errorf("the seed reports %q, and the joining node %q", a.OtherSecret(), b.OtherSecret())
		}
		b.stop()
		time.Sleep(time.Minute)
		if got := a.OtherSecret(); got != "" {
			t.Errorf("the seed still reports %q", got)
		}
	})
}

func TestBeaconsOfKnownMembersAreRecorded(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		a, b := start(t, net, "10.0.0.1", "alpha", 'a', nil), start(t, net, "10.0.0.2", "beta", 'b', nil)
		time.Sleep(10 * time.Second)
		if err := a.SendBeacon(id("beta", 'b')); err != nil {
			t.Fatal(err)
		}
		b.table.recordBeacon(id("gamma", 'c'))
		time.Sleep(time.Second)
		if known, unknown := b.LastBeacon(id("alpha", 'a')), b.LastBeacon(id("gamma", 'c')); known.IsZero() || !unknown.IsZero() {
			t.Errorf("the member's beacon arrived at %v, and the unknown node's at %v", known, unknown)
		}
	})
}
