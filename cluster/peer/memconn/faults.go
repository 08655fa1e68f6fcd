package memconn

import "syscall"

// Refuse simulates a firewall that rejects connections from the first host to the second host. Established connections are reset at both
// ends, and dials fail with ECONNREFUSED although the target is up. Connections opened in the opposite direction still work. Calls to
// Refuse may be nested.
func (n *Network) Refuse(from, to string) (admit func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.path(from, to).refused++
	for c := range n.conns {
		if c.dialed && c.out.from == from && c.out.to == to {
			for _, f := range []*flow{c.in, c.out} {
				f.segments, f.bytes, f.gone = []segment{{end: syscall.ECONNRESET}}, 0, true
			}
		}
	}
	n.wakeAll()
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.path(from, to).refused--
	}
}

// Pause simulates SIGSTOP on a host until Resume is called. The host neither reads nor dials, and new writes are held back. The simulated
// kernel still delivers earlier writes and accepts connections.
func (n *Network) Pause(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.paused[host] = true
}

// Resume undoes Pause.
func (n *Network) Resume(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.paused, host)
	n.wakeAll()
}

// passes reports whether the written data s can currently reach the reading end of f. The caller holds n.mu.
func (n *Network) passes(f *flow, s *segment) bool {
	return n.open(f.from, f.to) && !n.paused[f.to] && !(s.held && n.paused[f.from]) && !n.filtered(f, s)
}
