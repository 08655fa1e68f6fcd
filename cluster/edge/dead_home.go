package edge

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/leader"
)

// errHomeGone means that a transient queue was lost because its node has stopped.
var errHomeGone = errors.New("the node that hosted the queue is down")

// homeGone reports whether t refers to transient queues whose host process has exited.
func (e *Edge) homeGone(t Target) bool {
	home := leader.EdgeID{Node: t.Home, Epoch: t.Epoch}
	return t.Group == 0 && home != e.cfg.Self && !e.cfg.HomeAlive(home)
}

// unlisted is Config.Unlisted for any target.
func (c *Config) unlisted(t Target) (unlisted, empty bool) {
	if t.Group == 0 || t.parked != 0 || c.Unlisted == nil {
		return false, false
	}
	return c.Unlisted(t.Group)
}

// removed reports whether t's group was removed as empty. It passes a read barrier, because the group may have been listed again.
func (c *Config) removed(ctx context.Context, t Target) bool {
	if _, empty := c.unlisted(t); !empty || c.Current(ctx) != nil {
		return false // the caller retries
	}
	_, empty := c.unlisted(t)
	return empty
}

// endGone closes the sessions and attachments of unlisted groups, and those for transient queues whose host process has exited. A session
// or attachment notices the exit by itself only when it tries to connect, so an idle one would never be freed.
func (e *Edge) endGone() {
	e.mu.RLock()
	sessions, attachments := slices.Collect(maps.Values(e.sessions)), slices.Collect(maps.Values(e.attachments))
	e.mu.RUnlock()
	for _, s := range sessions {
		if unlisted, _ := e.cfg.unlisted(s.target); unlisted || e.homeGone(s.target) {
			s.end()
		}
	}
	for _, a := range attachments {
		if unlisted, _ := e.cfg.unlisted(a.target); unlisted || e.homeGone(a.target) {
			a.end()
		}
	}
}

// end closes s permanently because its group or the host of its transient queues is gone. If that reappears, the edge creates a new session.
func (s *session) end() {
	e := s.e
	e.mu.Lock()
	if e.sessions[s.target] == s {
		delete(e.sessions, s.target)
		e.over++
		e.restarts[s.target.Group]++
	}
	e.mu.Unlock()
	s.unlisted.Store(s.target.Group != 0)
	s.stop()
	s.abandon()
}

// end closes the attachment permanently and cancels its consumers, because its group or the host of its transient queues is gone.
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
