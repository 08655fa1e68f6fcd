package dispatch

// Subscribe adds a new consumer. With single active consumer, c is a standby if another consumer is active or a takeover is in progress.
func (q *Queue) Subscribe(c *Consumer) {
	q.Elect() // if no consumer is active, let an existing standby consumer take the role before c can
	q.Add(c)
	if q.settings.SingleActive {
		q.setStandby(c, !q.host.Serving() || q.sole != nil)
		if !c.standby {
			q.sole = c
		}
	}
}

// Demote makes c a standby if it is the single active consumer.
func (q *Queue) Demote(c *Consumer) {
	if q.sole == c {
		q.sole = nil
		q.setStandby(c, true)
		q.host.Schedule()
	}
}

// Elect chooses the single active consumer if the queue uses that feature. An active consumer normally keeps its role. If no consumer is
// active, the oldest consumer with the highest priority wins. In a quorum queue, a higher-priority consumer takes over once the active
// consumer has no unacknowledged messages, as in RabbitMQ 4.0 and later.
func (q *Queue) Elect() {
	if !q.settings.SingleActive || !q.host.Serving() {
		return
	}
	best := q.consumers.candidate() // not a detached consumer, because it cannot be notified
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
		q.setStandby(now, true) // stop delivering, but replace this consumer only after it settles its messages
		return
	}
	if best != nil {
		q.activate(best)
	}
}

// setStandby starts or stops the deliveries to c under single active consumer.
func (q *Queue) setStandby(c *Consumer, standby bool) {
	if c.queue == nil || c.standby == standby { // the previous active consumer may have been removed
		return
	}
	q.census.add(c, -1)
	c.standby = standby
	q.census.add(c, 1)
	c.Wake()
}

// activate makes c the active consumer of its queue.
func (q *Queue) activate(c *Consumer) {
	before := q.sole
	q.sole = c
	q.setStandby(c, false)
	if before == c {
		return
	}
	if before != nil {
		q.setStandby(before, true)
		before.Sink.SendActive(false)
	}
	c.Sink.SendActive(true)
}

// ResumeSingle decides whether the resumed consumer c is the single active consumer. old is c's previous subscription on this leader, or
// nil. claims is true if c's edge reports c as active, which lets a new leader keep the previous leader's choice. If two consumers are
// reported as active, the first to resume wins.
func (q *Queue) ResumeSingle(c, old *Consumer, claims bool) {
	if !q.settings.SingleActive || !c.Active {
		return
	}
	switch {
	case q.sole != nil && q.sole == old, q.sole == nil && claims:
		q.sole = c
	default:
		q.setStandby(c, true)
	}
	if is := q.sole == c; is != claims {
		c.Sink.SendActive(is)
	}
}
