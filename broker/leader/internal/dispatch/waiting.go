package dispatch

// NoAckCredit returns the credit of the no-ack consumer that gets the queue's next message, with at most the given number of messages. It
// returns 0 unless the last pass found the queue empty, and every new message would go to a no-ack consumer at once.
func (q *Queue) NoAckCredit(most int) (messages int, bytes int64) {
	p, isPlain := q.dispatcher.(plain)
	if !isPlain || !q.foundEmpty || q.limit != nil || len(q.gets) > 0 {
		return 0, 0
	}
	for _, c := range q.consumers {
		if c.Active && !c.standby && !c.NoAck {
			return 0, 0
		}
	}
	i := p.pick()
	if i < 0 {
		return 0, 0
	}
	c := q.consumers[i]
	if c.Counted {
		most = min(most, c.Messages)
	}
	return most, c.Bytes
}
