package leader

import "github.com/warrenmq/warren/broker/queue"

// Usage returns the bytes that the group stores, for quotas. It does not wait for the engine.
func (e *Engine) Usage() (u queue.Usage) {
	e.cfg.Log.Locked(func(s *queue.State) { u = s.Usage() })
	return u
}
