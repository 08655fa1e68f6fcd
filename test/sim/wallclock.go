package sim

import "time"

// SetClock sets the machine's wall clock to the true time plus offset. The offset survives restarts. As on a real machine, timers and the
// monotonic clock are not affected.
func (m *Machine) SetClock(offset time.Duration) {
	m.c.logger.Info("-- clock steps", "node", m.Name, "offset", offset)
	m.clockOffset.Store(int64(offset))
}

func (m *Machine) wallClock() time.Time { return time.Now().Add(time.Duration(m.clockOffset.Load())) }
