package sim

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// Pause simulates SIGSTOP until resume is called. The node sends and receives nothing, but its peer and client connections stay open. One
// thing differs from a real SIGSTOP, after which all overdue timers fire together: here the node's timers keep firing during the pause,
// because a synctest bubble cannot suspend goroutines.
func (c *Cluster) Pause(i int) (resume func()) {
	m := c.Machines[i]
	c.logger.Info("-- paused", "node", m.Name)
	c.network.Pause(m.host)
	restoreGossip := c.dropGossip(append(c.linksFrom(i), c.linksTo(i)...))
	return func() {
		c.logger.Info("-- resumed", "node", m.Name)
		restoreGossip()
		c.network.Resume(m.host)
	}
}

// FreezeDisk blocks all writes and syncs until thaw is called. The node must survive the freeze.
func (m *Machine) FreezeDisk() (thaw func()) {
	p := m.running()
	if p == nil {
		return func() {}
	}
	m.c.logger.Info("-- disk frozen", "node", m.Name)
	p.files.Hang()
	return func() {
		m.c.logger.Info("-- disk thawed", "node", m.Name)
		p.files.Release()
	}
}

// Throttle simulates a CPU quota until end is called. The node runs for a few milliseconds at a time, between pauses that average the given
// length. Its timers are not late, as with Pause.
func (c *Cluster) Throttle(i int, pause time.Duration) (end func()) {
	const slice = 4 * time.Millisecond
	m, rng := c.Machines[i], rand.New(rand.NewPCG(uint64(pause), 0))
	c.logger.Info("-- CPU quota", "node", m.Name, "pause", pause)
	var ended atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for ; !ended.Load(); time.Sleep(slice) {
			d := pause/2 + upTo(rng, pause)
			c.throttled.Store(m.host, time.Now().Add(d))
			c.network.Pause(m.host)
			time.Sleep(d)
			c.network.Resume(m.host)
		}
	})
	return func() {
		ended.Store(true)
		running.Wait()
	}
}

// throttledFor returns the rest of a host's current pause, if it has a CPU quota.
func (c *Cluster) throttledFor(host string) time.Duration {
	if until, ok := c.throttled.Load(host); ok {
		return time.Until(until.(time.Time))
	}
	return 0
}
