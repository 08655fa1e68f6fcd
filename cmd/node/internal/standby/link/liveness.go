package link

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

var errSuspected = errors.New("the node of the other cluster has stopped responding")

// liveness passes what one call finds out about a node on to the round that waits for that node. A round's own limits are long, and
// max-lag would block the primary's publishers while it waits for a node that has lost power.
type liveness struct {
	mu    sync.Mutex
	base  string // the URL of the latest round
	raise context.CancelFunc
}

// suspicion is raised once a node has not responded although another one has. The zero value is never raised.
type suspicion struct{ ctx context.Context }

// watch returns the suspicion for a round that is about to call a URL.
func (l *liveness) watch(base string) (s suspicion) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.base = base
	s.ctx, l.raise = context.WithCancel(context.Background())
	return s
}

// suspect takes the URLs that did not respond to a call that has succeeded elsewhere.
func (l *liveness) suspect(silent []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.Contains(silent, l.base) {
		l.raise()
	}
}

// or returns the cause of a timeout.
func (s suspicion) or(err error) error {
	if s.ctx != nil && s.ctx.Err() != nil {
		return errSuspected
	}
	return err
}

// shorten gives a wait only aliveTimeout once the node is suspected. A round that still gets data goes on, because the round itself can
// slow down the link. Call stop before the timer is stopped.
func (s suspicion) shorten(limit *time.Timer) (stop func()) {
	if s.ctx == nil {
		return func() {}
	}
	done := make(chan struct{})
	prevent := context.AfterFunc(s.ctx, func() {
		limit.Reset(aliveTimeout)
		close(done)
	})
	return func() {
		if !prevent() {
			<-done
		}
	}
}
