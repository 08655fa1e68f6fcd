package memconn

import "syscall"

// Refuse simulates a firewall that rejects connections opened by the first host to the second. Established connections are
// reset at both ends, and dials fail with ECONNREFUSED although the target is up. Connections opened in the opposite
// direction still work. Calls may be nested.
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

// Pause makes a host look like a stopped process until Resume. It neither reads nor
// dials, and its writes are held back. Its kernel still delivers earlier writes and accepts
// connections.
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

// passes reports whether the reader of a flow can get a segment now. The caller holds n.mu.
func (n *Network) passes(f *flow, s *segment) bool {
	return n.open(f.from, f.to) && !n.paused[f.to] && !(s.held && n.paused[f.from])
}
