package sim

// Pause simulates SIGSTOP until resume is called. The node receives nothing and sends nothing, and its connections stay open,
// including those of clients. Goroutines cannot be suspended in a synctest bubble, so the node's timers keep firing. In a
// real process, they would all expire at once on resume.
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

// FreezeDisk blocks all writes and syncs until thaw is called. The process must survive it.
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
