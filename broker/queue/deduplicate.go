package queue

import "github.com/warrenmq/warren/broker/level"

// These methods detect a duplicate either by its stamp (producers.go) or by finding its ID in a deduplication window (windows.go). For the
// named publishers of streams, see stream_sequence.go.

// deduplicates reports whether a section may contain duplicates. If not, the per-message duplicate checks are skipped.
func (q *Queue) deduplicates(m moment, s *Section) bool {
	return s.Stamped || s.Checked || q.ownWindow(m).Enabled()
}

// ownWindow returns the deduplication settings of the queue itself, rather than of an exchange. If a publish created the queue and its
// settings have not arrived yet, it returns defaults. Such a queue drops no duplicates, but records IDs in case its settings turn out to
// enable deduplication.
func (q *Queue) ownWindow(m moment) Deduplication {
	if m.level >= level.Third && q.unconfigured() {
		return Deduplication{TTL: DefaultDeduplicationTTL, Size: DefaultDeduplicationSize}
	}
	return q.settings.Deduplication
}

// configureDeduplication applies new settings to the queue's own deduplication window, as opposed to those it keeps for exchanges.
func (q *Queue) configureDeduplication() {
	if q.windows == nil {
		return
	}
	q.windows.configure(0, q.settings.Deduplication)
	if q.windows.ids == 0 && q.windows.dropped == 0 {
		q.windows = nil
	}
}

// expireDeduplication removes expired deduplication state.
func (q *Queue) expireDeduplication(m moment) {
	if q.producers != nil {
		q.producers = q.producers.expire(m.at)
	}
	if q.windows != nil {
		q.windows.trim(m.at)
	}
}

// isDuplicate reports whether message i of a section is a duplicate. A duplicate is confirmed but not stored. Call isDuplicate once for
// each message, in order.
func (q *Queue) isDuplicate(m moment, l *load, i uint32) bool {
	if l.stamps != nil && l.stamps[i] != nil {
		if q.producers == nil {
			q.producers = newProducers()
		}
		if q.producers.observe(l.stamps[i], m.at) {
			return true
		}
	}
	if q.windows == nil {
		return false
	}
	duplicate := false
	q.eachWindow(m, l, i, func(exchange uint64, settings Deduplication, id messageID) {
		if w := q.windows.configure(exchange, settings); w != nil && (exchange != 0 || q.settings.Deduplication.Enabled()) {
			duplicate = duplicate || id.in(w, m.at)
		}
	})
	if duplicate {
		q.windows.dropped++
	}
	return duplicate
}

// recordStored records an accepted message for future duplicate checks. Call it after isDuplicate. Refused messages are not recorded.
func (q *Queue) recordStored(m moment, l *load, i uint32) {
	if l.stamps != nil && l.stamps[i] != nil {
		q.producers.record(l.stamps[i])
	}
	q.eachWindow(m, l, i, func(exchange uint64, settings Deduplication, id messageID) {
		if q.windows == nil {
			q.windows = new(windows)
		}
		q.windows.add(exchange, settings, id, m.at, m.totals.DeduplicationIDs)
	})
}

// eachWindow calls f for each deduplication window that applies to message i of a section. Each window may take the ID from a different
// header, and is skipped if the message has no such ID.
func (q *Queue) eachWindow(m moment, l *load, i uint32, f func(exchange uint64, settings Deduplication, id messageID)) {
	own := q.ownWindow(m)
	if !own.Enabled() && !l.section.Checked {
		return
	}
	a := &l.readArrivals()[i]
	if own.Enabled() && a.identify(own.Header, m.level) {
		f(0, own, a.id)
	}
	for _, w := range a.check.Windows() {
		if w.appliesTo(q.id) && a.identify(w.Settings.Header, m.level) {
			f(w.Exchange, w.Settings, a.id)
		}
	}
}

// arrival caches a message's deduplication fields for use by several queues and windows.
type arrival struct {
	properties []byte // nil if the message is exempt from deduplication
	extensions Extensions
	check      *DuplicateCheck
	header     string // the header that id came from
	id         messageID
	identified bool
}

// identify reads the message's deduplication ID into a.id, preferring the given header. It reports whether the message has an ID.
func (a *arrival) identify(header string, at uint64) bool {
	if !a.identified || a.header != header {
		if _, parts, ok := a.extensions.AMQP10(); ok {
			a.id = readMessageID10(&parts, header, at)
		} else {
			a.id = readMessageID(a.properties, header, at)
		}
		a.header, a.identified = header, true
	}
	return a.id.found
}

// readArrivals decodes the fields needed for deduplication, once per section. It exempts dead-lettered and moved messages by leaving their
// entries empty. The queue may have seen their IDs before, but dropping them as duplicates would lose the only remaining copy.
func (l *load) readArrivals() []arrival {
	if l.read().arrivals != nil {
		return l.arrivals
	}
	l.arrivals = make([]arrival, l.section.Count)
	p, err := openPublish(l.batch)
	if err != nil { // not expected: leaders check batches with Verify before proposing them
		return l.arrivals
	}
	var check *DuplicateCheck
	for i := uint32(0); i < l.section.Count; i += p.sameMessage(l.section, i) {
		m, err := p.message(l.section.First + i)
		check = decodeDuplicateCheck(m.check, check)
		if err == nil && (check != nil || m.flags&(hasPassed|hasDied|hasHops) == 0) {
			l.arrivals[i] = arrival{properties: m.Properties, extensions: m.Extensions, check: check}
		}
	}
	return l.arrivals
}
