package dispatch

// NoAckCredit returns the credit of the no-ack consumer that gets the queue's next message, with at most the given number of messages. It
// returns 0 unless the last pass found the queue empty, and every new message would go to a no-ack consumer at once.
func (q *Queue) NoAckCredit(most int) (messages int, bytes int64) {
	_, isPlain := q.dispatcher.(plain)
	if !isPlain || !q.foundEmpty || q.limit != nil || len(q.gets) > 0 || q.census.acking > 0 {
		return 0, 0
	}
	c := q.consumers.pick()
	if c == nil {
		return 0, 0
	}
	if c.Counted {
		most = min(most, c.Messages)
	}
	return most, c.Bytes
}
