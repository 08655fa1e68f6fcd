package listener

import "runtime"

// turnstileWidth is how many goroutines per CPU core pass a turnstile in one round of Go's scheduler.
const turnstileWidth = 8

// turnstile spreads out the work of many connections that wake at the same time. Go's scheduler has no priorities, so a Raft heartbeat
// would otherwise wait in the run queue behind thousands of logins or disconnects. An idle node passes a turnstile without delay.
type turnstile chan struct{}

func newTurnstile() turnstile { return make(turnstile, turnstileWidth*runtime.GOMAXPROCS(0)) }

// pass moves the caller to the back of the run queue. While the turnstile is full, further callers wait outside the run queue.
func (t turnstile) pass() {
	t <- struct{}{}
	runtime.Gosched()
	<-t
}

// BeginClose lets the node's other work go first if many connections end at once. Call it before cleaning up after a client.
func (c *Conn) BeginClose() {
	s := c.server
	err := s.closeGate.pass()
	if err != nil {
		s.cfg.Logger.Debug("closing a connection without waiting for the network poller", "error", err)
	}
	s.closes.pass()
}
