package sim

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
