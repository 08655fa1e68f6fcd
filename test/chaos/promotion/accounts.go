package promotion

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// limit describes when a queue may remove its oldest messages. The zero value belongs to a queue whose limit is never exceeded.
type limit struct {
	length    int // it keeps this many messages
	retention int // it is a stream that keeps about this many bytes
}

func (l limit) reachedBy(stored []Stored) bool {
	bytes := 0
	for _, s := range stored {
		bytes += s.Bytes
	}
	// Retention removes whole segments, and counts more than the bodies.
	return (l.length > 0 && len(stored) >= l.length) || (l.retention > 0 && bytes >= l.retention/2)
}

// accounts is the history of an Outage. It follows every message beyond the promotion, until the message is consumed or rightly removed.
// A removed message is marked as lossy. One goroutine uses it.
type accounts struct {
	history
	onlyOnStandby map[string]bool // the primary has lost these messages
	delivered     map[string]bool // from the queue that they were published to
	point         time.Time       // of the promotion
	// forked means that the primary has returned from a disk copy, so that a fail-back cannot tell which messages both clusters have.
	forked bool
}

func newAccounts(began time.Time) accounts {
	return accounts{
		history:       history{began: began, messages: map[string]*message{}},
		onlyOnStandby: map[string]bool{}, delivered: map[string]bool{},
	}
}

// inOrder returns the messages in the order of publishing.
func (a *accounts) inOrder() []*message {
	return slices.SortedFunc(maps.Values(a.messages), func(x, y *message) int {
		return cmp.Or(cmp.Compare(len(x.id), len(y.id)), cmp.Compare(x.id, y.id))
	})
}

// owed reports whether the pair must still have a message.
func owed(m *message) bool { return !m.confirmed.IsZero() && m.settling.IsZero() && !m.lossy }

// receive checks a delivery. A dead letter may arrive twice without a flag.
func (a *accounts) receive(queue, id string, redelivered bool) *message {
	m, _ := a.deliver(queue, id, redelivered)
	if m == nil || m.queue != queue {
		return m
	}
	if a.delivered[id] {
		if a.stats.Duplicates++; !redelivered && !m.flagged { // deliver has checked a flagged one
			a.violation("unflagged", "%s arrived a second time without the redelivered flag", a.describe(m))
		}
	}
	a.delivered[id] = true
	return m
}

// excuse accepts the removal of the messages that precede the oldest one in a queue that has reached its limit.
func (a *accounts) excuse(c Contents, limits map[string]limit, onlyStreams bool) {
	places, reached := c.places(), map[string]bool{}
	for name, l := range limits {
		reached[name] = l.reachedBy(c[name]) && (l.retention > 0 || !onlyStreams)
	}
	for _, m := range a.inOrder() {
		if slices.Contains(places[m.id], m.queue) {
			reached[m.queue] = false
		} else if reached[m.queue] {
			m.lossy = true
		}
	}
}

// discard accepts the removal of all messages of a queue that is about to be deleted.
func (a *accounts) discard(queue string) {
	for _, m := range a.messages {
		m.lossy = m.lossy || (m.queue == queue && m.settling.IsZero())
	}
}

// observe learns from the first primary which messages have left their queues. A standby may keep a stream's older messages.
func (a *accounts) observe(c Contents, limits map[string]limit) {
	a.excuse(c, limits, false)
	places, now := c.places(), time.Now()
	for _, m := range a.messages {
		if m.left.IsZero() && !m.stream && !a.onlyOnStandby[m.id] && !slices.Contains(places[m.id], m.queue) {
			m.left = now
		}
	}
}

// settling reports whether a queue had an acknowledged message when it was last observed.
func (a *accounts) settling(queue string) bool {
	return slices.ContainsFunc(a.inOrder(), func(m *message) bool { return m.queue == queue && !m.settling.IsZero() && m.left.IsZero() })
}

// bytesSince sums the bodies that were published after a time.
func (a *accounts) bytesSince(c Contents, since time.Time) (bytes int64) {
	for _, stored := range c {
		for _, s := range stored {
			if m := a.messages[s.ID]; m != nil && !m.sent.Before(since) {
				bytes += int64(s.Bytes)
			}
		}
	}
	return bytes
}

// absent lists the owed messages of some queues that a cluster lacks.
func (a *accounts) absent(c Contents, queues []string) (ids []string) {
	places := c.places()
	for _, m := range a.inOrder() {
		if owed(m) && slices.Contains(queues, m.queue) && len(places[m.id]) == 0 {
			ids = append(ids, m.id)
		}
	}
	return ids
}

// missingFrom describes the result of absent, or returns "".
func (a *accounts) missingFrom(c Contents, queues ...string) string {
	if ids := a.absent(c, queues); len(ids) > 0 {
		return fmt.Sprintf("the standby lacks %v of the queues %v", ids, queues)
	}
	return ""
}

// noteLoss records and returns the messages of some queues that the primary has lost. They stay owed.
func (a *accounts) noteLoss(primary Contents, queues []string) []string {
	ids := a.absent(primary, queues)
	for _, id := range ids {
		a.onlyOnStandby[id] = true
	}
	a.stats.Rescued += len(ids)
	return ids
}

// checkPromotion checks the promises of the recovery point. The promoted cluster may apply a stream's retention, but no length limit.
func (a *accounts) checkPromotion(p promoted, limits map[string]limit) {
	a.excuse(p.contents, limits, true)
	a.check(p)
	a.point = p.point.Add(-clockTolerance)
	for queue, stored := range p.contents {
		for _, s := range stored {
			if m := a.messages[s.ID]; m != nil && p.forced && s.Queued && queue == m.queue && !m.stream {
				m.flagged = true
			}
		}
	}
}

// checkComplete checks a primary that must have every owed message of both clusters.
func (a *accounts) checkComplete(c Contents, limits map[string]limit, when string) {
	a.excuse(c, limits, true)
	places := c.places()
	for _, m := range a.inOrder() {
		in := places[m.id]
		delete(places, m.id)
		if owed(m) {
			if a.stats.Accounted++; len(in) == 0 {
				a.violation("lost", "%s is in no queue %s", a.describe(m), when)
			}
		}
		if earlier(m.left, a.point) && slices.Contains(in, m.queue) {
			a.violation("resurrected", "%s is in its queue %s, although it had left before the recovery point", a.describe(m), when)
		}
	}
	for id, in := range places {
		a.violation("unexpected", "%v holds %q, which was never published", in, id)
	}
	for _, stored := range c {
		a.checkMarks(stored, when)
	}
}

// checkMarks checks a stream. Its messages may repeat or have the header only after a return from a disk copy, and a repeat must have it.
func (a *accounts) checkMarks(stored []Stored, when string) {
	seen := map[string]bool{}
	for _, s := range stored {
		switch m := a.messages[s.ID]; {
		case m == nil || !m.stream:
		case seen[s.ID] && !a.forked:
			a.violation("duplicate", "%s is in its stream twice %s", a.describe(m), when)
		case seen[s.ID] && !s.Marked:
			a.violation("unflagged", "%s is in its stream a second time without the header %s %s", a.describe(m), duplicateHeader, when)
		case s.Marked && !a.forked:
			a.violation("flagged", "%s has the header %s %s, although it cannot be a duplicate", a.describe(m), duplicateHeader, when)
		}
		seen[s.ID] = true
	}
}
