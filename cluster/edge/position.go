package edge

// NextSeq returns the sequence number that a stream's consumer reads next, or 0 if that is unknown.
func (h *Subscription) NextSeq() uint64 {
	h.s.a.mu.Lock()
	defer h.s.a.mu.Unlock()
	return h.s.next
}
