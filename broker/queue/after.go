package queue

// MessagesAfter counts the queue's messages in log entries after the given index. The count may be too high if some of those messages were
// settled out of order.
func (q *Queue) MessagesAfter(index uint64) uint64 {
	s, ok := q.list.from(index + 1)
	if !ok {
		return 0
	}
	return min(q.messages, q.next-s.chunk.runs[s.at.run].first)
}
