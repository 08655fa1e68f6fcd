package sim

import "time"

// Syncs counts the durable writes of one process.
type Syncs struct {
	Log  int // syncs of the shared log, which stores the queue groups
	Meta int // writes of the meta group's store; each takes the time of one sync
}

// Syncs returns the counts of the running process. Only the difference between two calls is meaningful.
func (m *Machine) Syncs() Syncs {
	p := m.running()
	if p == nil {
		return Syncs{}
	}
	return Syncs{Log: int(p.files.Syncs()), Meta: int(p.metaWrites.Load())}
}

// SlowDisks makes every sync on every machine take d.
func (c *Cluster) SlowDisks(d time.Duration) {
	for _, m := range c.all() {
		m.SlowDisk(d)
	}
}

// Measure runs f. It returns the highest sync counts of any machine during f, and the virtual time that f took.
func (c *Cluster) Measure(f func()) (most Syncs, took time.Duration) {
	before := make(map[*Machine]Syncs)
	for _, m := range c.all() {
		before[m] = m.Syncs()
	}
	began := time.Now()
	f()
	for m, was := range before {
		now := m.Syncs()
		most = Syncs{Log: max(most.Log, now.Log-was.Log), Meta: max(most.Meta, now.Meta-was.Meta)}
	}
	return most, time.Since(began)
}
