package dispatch

// Subscribe adds a new consumer. It becomes a standby if the queue has, or may have, another single active consumer.
func (q *Queue) Subscribe(c *Consumer) {
	q.Elect() // waiting consumers come first
	q.Add(c)
	if q.settings.SingleActive {
		c.standby = !q.host.Serving() || q.sole != nil
		if !c.standby {
			q.sole = c
		}
	}
}

// Demote makes c a standby if it is the single active consumer.
func (q *Queue) Demote(c *Consumer) {
	if q.sole == c {
		q.sole, c.standby = nil, true
		q.host.Schedule()
	}
}

// Elect gives a queue with a single active consumer the one that it delivers to
// now. The one that it has stays; else it is the one with the highest priority,
// of equals the oldest. In a quorum queue one with a higher priority takes over
// as soon as the present one holds nothing any more, as in RabbitMQ since 4.0.
func (q *Queue) Elect() {
	if !q.settings.SingleActive || !q.host.Serving() {
		return
	}
	best := q.first()
	now := q.sole
	if now != nil && !now.Active {
		now = nil
	}
	switch {
	case now == nil:
		q.sole = nil
	case !q.settings.Quorum || best == nil || best.Priority <= now.Priority:
		best = now
	case now.Unacked() > 0:
		now.standby = true // it gets no more, and stays until it has answered
		return
	}
	if best != nil {
		q.activate(best)
	}
}

// first is the consumer that comes first when there is no active one. One whose
// edge is away cannot be told.
func (q *Queue) first() (best *Consumer) {
	for _, c := range q.consumers {
		if c.Active && c.Attached() && (best == nil || c.Priority > best.Priority) {
			best = c
		}
	}
	return best
}

// activate makes c the active consumer of its queue.
func (q *Queue) activate(c *Consumer) {
	before := q.sole
	q.sole, c.standby = c, false
	if before == c {
		return
	}
	if before != nil {
		before.standby = true
		before.Sink.SendActive(false)
	}
	c.Sink.SendActive(true)
}

// ResumeSingle gives a consumer that is resumed its place in a queue with a
// single active one; old is what it was before, at this leader. An earlier leader's
// choice stands, and between two that claim to be it the first that says so.
func (q *Queue) ResumeSingle(c, old *Consumer, claims bool) {
	if !q.settings.SingleActive || !c.Active {
		return
	}
	switch {
	case q.sole != nil && q.sole == old, q.sole == nil && claims:
		q.sole = c
	default:
		c.standby = true
	}
	if is := q.sole == c; is != claims {
		c.Sink.SendActive(is)
	}
}
