package amqp10

// reclaim requeues the deliveries that wait for a closed session window, because other consumers need their memory. The link keeps its
// credit, but is suspended until the window opens. Any goroutine may call reclaim.
//
// Some deliveries cannot be requeued: a partly written one, those that a drain or a queued flow frame has already counted, direct replies,
// and those of a stream or a browser.
func (k *consumer) reclaim() {
	l, s := k.l, k.l.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.remoteIncomingWindow > 0 || k.closed || l.detached || k.draining || k.replies != nil || k.readsOnly() {
		return
	}
	l.credit += k.recallLocked(len(k.queued))
	k.suspended, s.hasSuspended = true, true
	k.advanceLocked()
}

// usableCreditLocked returns the number of deliveries that the link may add to the session's send queue now.
func (k *consumer) usableCreditLocked() uint32 {
	if k.suspended {
		return 0
	}
	return k.l.credit
}

// resumeConsumersLocked resumes the links that reclaim has suspended, if the session window is open.
func (s *session) resumeConsumersLocked() {
	if !s.hasSuspended || s.remoteIncomingWindow == 0 {
		return
	}
	s.hasSuspended = false
	for _, l := range s.links {
		if k, ok := l.sender.(*consumer); ok && k.suspended {
			k.suspended = false
			k.advanceLocked()
		}
	}
}
