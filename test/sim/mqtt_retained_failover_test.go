//go:build system

package sim

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func leadsRetained(m *Machine) (leads bool) {
	for _, g := range m.Node().Replicas() {
		if g.Leased() {
			g.Locked(func(s *queue.State) { leads = leads || s.Retained().Version() > 0 })
		}
	}
	return leads
}

// When a leader's connections are refused, its successor can commit at once, while the old leader's lease is still valid.
func TestADeposedLeaderDoesNotServeAnOldRetainedMessage(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		first := connectMQTT(t, c, 0, mc.Clean("first"), "CONNACK")
		defer first.Close()
		first.exchange(retainedPublish("t", "first value"), "PUBACK #1 0x10")
		time.Sleep(time.Second)
		old := slices.IndexFunc(c.Machines, leadsRetained)
		if old < 0 {
			t.Fatal("the group of the retained messages has no leader")
		}
		publisher := connectMQTT(t, c, c.other(old), mc.Clean("publisher"), "CONNACK")
		defer publisher.Close()
		publisher.exchange(retainedPublish("t", "old value"), "PUBACK #1 0x10")
		expectRetainedCount(t, c.Machines[old], "%2F", "old value", 1) // renews the old leader's metadata lease

		var running sync.WaitGroup
		defer running.Wait()
		running.Go(func() { c.reject(Fault{Kind: "reject", On: old, For: 2 * time.Second}) })
		time.Sleep(time.Millisecond)
		publisher.exchange(retainedPublish("t", "new value"), "PUBACK #1 0x10")
		expectRetainedCount(t, c.Machines[old], "%2F", "new value", 1)
	}, withMQTT)
}
