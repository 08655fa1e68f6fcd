package queue

// MessagesAfter returns an upper bound for the number of the queue's messages in entries after the
// given one. It is exact unless some of those messages were settled out of order.
func (q *Queue) MessagesAfter(index uint64) uint64 {
	s, ok := q.list.from(index + 1)
	if !ok {
		return 0
	}
	return min(q.messages, q.next-s.chunk.runs[s.at.run].first)
}
