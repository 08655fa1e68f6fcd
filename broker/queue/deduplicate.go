package queue

// These methods are all that publishing knows about deduplication. Another way to recognize duplicates adds its check
// to each of them.

// deduplicates reports whether a section may hold duplicates. Only then are its messages examined one by one.
func (q *Queue) deduplicates(s *Section) bool { return s.Stamped }

// expireDeduplication forgets the deduplication state that has become too old.
func (q *Queue) expireDeduplication(m moment) {
	if q.producers != nil {
		q.producers = q.producers.expire(m.at)
	}
}

// isDuplicate reports whether message i of a section is dropped and confirmed. It is called once for each message,
// in order.
func (q *Queue) isDuplicate(m moment, l *load, i uint32) bool {
	if l.stamps == nil || l.stamps[i] == nil {
		return false
	}
	if q.producers == nil {
		q.producers = newProducers()
	}
	return q.producers.observe(l.stamps[i], m.at)
}

// recordStored follows isDuplicate if the queue accepts the message. A refused message is not recorded.
func (q *Queue) recordStored(l *load, i uint32) {
	if l.stamps != nil && l.stamps[i] != nil {
		q.producers.record(l.stamps[i])
	}
}
