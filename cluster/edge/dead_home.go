package edge

import (
	"errors"

	"github.com/warrenmq/warren/broker/leader"
)

// errHomeGone means that a transient queue was lost because its node has stopped.
var errHomeGone = errors.New("the node that hosted the queue is down")

// homeGone reports whether t refers to transient queues whose host process has exited.
func (e *Edge) homeGone(t Target) bool {
	home := leader.EdgeID{Node: t.Home, Epoch: t.Epoch}
	return t.Group == 0 && home != e.cfg.Self && !e.cfg.HomeAlive(home)
}

// endGone closes the sessions and attachments for transient queues whose host process has exited. A session or attachment notices the exit
// by itself only when it tries to connect, so an idle one would never be freed.
func (e *Edge) endGone() {
	var sessions []*session
	var attachments []*attachment
	e.mu.RLock()
	for t, s := range e.sessions {
		if t.Group == 0 {
			sessions = append(sessions, s)
		}
	}
	for t, a := range e.attachments {
		if t.Group == 0 {
			attachments = append(attachments, a)
		}
	}
	e.mu.RUnlock()
	for _, s := range sessions {
		if e.homeGone(s.target) {
			s.end()
		}
	}
	for _, a := range attachments {
		if e.homeGone(a.target) {
			a.end()
		}
	}
}

// end closes s permanently because the host of its transient queues is gone. If the host reappears, the edge creates a new session.
func (s *session) end() {
	e := s.e
	e.mu.Lock()
	if e.sessions[s.target] == s {
		delete(e.sessions, s.target)
		e.over++
	}
	e.mu.Unlock()
	s.stop()
	s.abandon()
}

// end closes the attachment permanently and cancels its consumers, because the host of its transient queues is gone.
func (a *attachment) end() {
	e := a.e
	e.mu.Lock()
	if e.attachments[a.target] == a {
		delete(e.attachments, a.target)
	}
	e.mu.Unlock()
	a.stop()
	a.abandon()
}
