package peer

import (
	"net"
	"sync"
	"time"
)

const (
	// provenAfter is the uptime after which a link has carried the requests that were resent when it came up. A link that stalls at once
	// breaks sooner.
	provenAfter = linkTimeout + 3*pingInterval
	// promptReconnect is the longest outage after which the path, and not the peer, is the likely cause of a break.
	promptReconnect = time.Second
	maxRelapses     = 2 // after this many relapses in a row, the router leaves a path
)

// relapses detects a path that accepts connections but does not carry the real requests, whatever the reason. In a relapse, the link breaks
// and reconnects promptly to the same process. A series of relapses ends when a link has lasted for provenAfter.
type relapses struct {
	mu          sync.Mutex
	path        string    // the path of the latest link
	socket      net.Conn  // its connection
	upAt, broke time.Time // when the latest link came up, and when a link last broke
	since       time.Time // the first relapse of the series, on any path; zero if there is none
	onPath      int       // the relapses of the series on the latest path
}

// ended records the end of a link. A refusal is a response, so it does not count against the path.
func (r *relapses) ended(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !Refused(err) {
		r.broke = time.Now()
	}
}

func (r *relapses) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.since, r.onPath = time.Time{}, 0
}

// connected records an attempt to open the link on an established connection.
func (r *relapses) connected(path string, socket net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if socket == r.socket {
		return
	}
	now := time.Now()
	prompt := now.Sub(r.broke) <= promptReconnect
	if !prompt || r.broke.Sub(r.upAt) >= provenAfter {
		r.since, r.onPath = time.Time{}, 0
	}
	switch {
	case path != r.path:
		r.onPath = 0
	case prompt:
		r.onPath++
		if r.since.IsZero() {
			r.since = now
		}
	}
	r.path, r.socket, r.upAt = path, socket, now
}

// rulesOut reports whether the router should leave a path.
func (r *relapses) rulesOut(path string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.path == path && r.onPath >= maxRelapses && time.Since(r.upAt) < provenAfter
}

// lasting returns the duration of a series that continues although the router has had time to try another path, or else 0.
func (r *relapses) lasting() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.since.IsZero() || r.upAt.Sub(r.since) < provenAfter || time.Since(r.upAt) >= provenAfter {
		return 0
	}
	return time.Since(r.since)
}
