package group

// reopen closes a replica and opens it again from disk.
func (h *Host) reopen(g *Group, why string) {
	h.mu.Lock()
	for h.opening[g.id] == g { // g is still being opened, so wait before closing it
		h.opened.Wait()
	}
	if h.groups[g.id] != g || h.stopping() {
		h.mu.Unlock()
		return // the replica is already being closed
	}
	h.opening[g.id] = g // block other opens until g is closed
	h.mu.Unlock()
	g.logger.Warn("reopening replica", "reason", why)
	err := h.Retire(g.id)
	h.mu.Lock()
	h.endOpening(g.id)
	h.mu.Unlock()
	if err != nil {
		g.logger.Error("replica did not stop cleanly", "error", err)
	}
	if err := h.Ensure(g.id, nil); err != nil {
		g.logger.Error("cannot reopen replica", "error", err)
	}
}
