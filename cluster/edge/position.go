package edge

// NextSeq returns the sequence number of a stream consumer's next message, or 0 if the number is unknown.
func (h *Subscription) NextSeq() uint64 {
	h.s.a.mu.Lock()
	defer h.s.a.mu.Unlock()
	return h.s.next
}
