package admission

import (
	"container/list"
	"time"
)

// A line normally serves its oldest request first. That fails once the wait is as long as the clients' own timeouts: each request
// then starts just before its client gives up, and all the work is wasted. So while clients are giving up, a line serves its newest
// request first.
const (
	// newestFirstFor is how long a line serves the newest requests first after a client has given up.
	newestFirstFor = 5 * time.Second
	// While a line serves the newest requests first, one turn in oldestEvery goes to the oldest request, to prevent starvation.
	oldestEvery = 16
)

// line holds the requests of one virtual host. It is guarded by Window.mu.
type line struct {
	vhost   string
	used    int       // slots held by the virtual host's running requests
	tickets list.List // the waiting requests, oldest first

	gaveUp       time.Time // when a client last gave up
	beforeOldest int       // newest-first turns left before the oldest request is served
}

// next returns the waiting request to serve next.
func (l *line) next() *Ticket {
	if l.beforeOldest > 0 && time.Since(l.gaveUp) < newestFirstFor {
		l.beforeOldest--
		return l.tickets.Back().Value.(*Ticket)
	}
	l.beforeOldest = oldestEvery - 1
	return l.tickets.Front().Value.(*Ticket)
}

// clientGaveUp records a dropped request. A closed socket is noticed only when its request gets a turn (atItsTurn). The next turn then goes
// to the oldest request, whose client is the most likely to have disconnected too. This clears the line of closed connections without
// polling their sockets.
func (l *line) clientGaveUp(atItsTurn bool) {
	l.gaveUp = time.Now()
	if atItsTurn {
		l.beforeOldest = 0
	}
}
