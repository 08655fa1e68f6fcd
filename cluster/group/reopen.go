package group

// reopen closes a replica and opens it again with what is on its disk.
func (h *Host) reopen(g *Group, why string) {
	h.mu.Lock()
	for h.opening[g.id] == g { // it came before it was among the groups
		h.opened.Wait()
	}
	if h.groups[g.id] != g || (h.ctx != nil && h.ctx.Err() != nil) {
		h.mu.Unlock()
		return // somebody else closes it
	}
	h.opening[g.id] = g // nobody else opens it before it is closed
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
