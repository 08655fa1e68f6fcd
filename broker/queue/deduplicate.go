package queue

import (
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/dedupid"
)

// These methods detect a duplicate either by its stamp (producers.go) or by finding its ID in a deduplication window (window.go). For IDs
// that are held only while their message is queued, see unique_jobs.go. For the named publishers of streams, see stream_tracking.go.

// deduplicates reports whether a section may contain duplicates. If not, the per-message duplicate checks are skipped.
func (q *Queue) deduplicates(m moment, s *Section) bool {
	return s.Stamped || s.Checked || q.jobs != nil || q.ownWindow(m).Enabled()
}

// ownWindow returns the deduplication settings of the queue itself, rather than of an exchange. If a publish created the queue and its
// settings have not arrived yet, it returns defaults. Such a queue drops no duplicates, but records IDs in case its settings turn out to
// enable deduplication.
func (q *Queue) ownWindow(m moment) Deduplication {
	if m.level >= level.Third && q.unconfigured() {
		return Deduplication{TTL: DefaultDeduplicationTTL, Size: DefaultDeduplicationSize}
	}
	return q.settings.window()
}

// window returns the settings of the queue's own window. A queue with unique jobs has none.
func (s *Settings) window() Deduplication {
	if s.holdsIDs() {
		return Deduplication{}
	}
	return s.Deduplication
}

// configureDeduplication applies new settings to the queue's own deduplication window, as opposed to those it keeps for exchanges.
func (q *Queue) configureDeduplication() {
	if q.windows == nil {
		return
	}
	q.windows.configure(0, q.settings.window())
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
	shortenToLimit(q, m.windowLimit)
}

// isDuplicate reports whether message i of a section is a duplicate. A duplicate is confirmed but not stored. Call isDuplicate once for
// each message, in order.
func (q *Queue) isDuplicate(m moment, l *load, i uint32) bool {
	if l.stamps != nil && l.stamps[i] != nil {
		if q.producers == nil {
			q.producers = newProducers()
		}
		duplicate := q.producers.observe(l.stamps[i], m.at)
		q.producers.noteChange(m.index)
		if duplicate {
			return true
		}
	}
	duplicate := q.isQueuedJob(m, l, i)
	if q.windows == nil {
		if !duplicate {
			return false
		}
		q.windows = new(windows) // it has the count of duplicates
	}
	q.eachWindow(m, l, i, func(exchange uint64, settings Deduplication, id messageID) {
		if w := q.windows.configure(exchange, settings); w != nil && (exchange != 0 || q.settings.Deduplication.Enabled()) {
			duplicate = duplicate || w.holds(&id, m.at)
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
	q.takeID(m, l, i)
	q.eachWindow(m, l, i, func(exchange uint64, settings Deduplication, id messageID) {
		if q.windows == nil {
			q.windows = new(windows)
		}
		q.windows.add(exchange, settings, id, m.at, m.mustEvict(q.windows.ids))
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
	if a.exempt {
		return
	}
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
	exempt     bool // the message is never dropped, and no window records it
	properties []byte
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
			a.id = dedupid.Read10(&parts, header, at)
		} else {
			a.id = dedupid.Read(a.properties, header, at)
		}
		a.header, a.identified = header, true
	}
	return a.id.Found
}

// readArrivals decodes the fields needed for deduplication, once per section. It exempts dead-lettered and moved messages. The queue may
// have seen their IDs before, but dropping them as duplicates would lose the only remaining copy.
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
		if err == nil {
			exempt := check == nil && m.flags&(hasPassed|hasDied|hasHops) != 0
			l.arrivals[i] = arrival{exempt: exempt, properties: m.Properties, extensions: m.Extensions, check: check}
		}
	}
	return l.arrivals
}

// ExchangeWindow requests a duplicate check on behalf of an exchange. The exchange itself has no state. Instead, each target queue keeps a
// deduplication window for the exchange, so that one log entry can both store a message and record its ID.
type ExchangeWindow struct {
	Exchange uint64 // the exchange's serial number; nonzero and never reused
	Settings Deduplication
	Queues   []ID // queues that must run the check, in ascending order; nil means all target queues
}

func (w *ExchangeWindow) appliesTo(id ID) bool {
	_, listed := slices.BinarySearch(w.Queues, id)
	return listed || w.Queues == nil
}

// DuplicateCheck holds one ExchangeWindow for each deduplicating exchange on a message's route. It is immutable. The check also applies to
// a message forwarded by another queue, although such a message is otherwise exempt from deduplication.
type DuplicateCheck struct {
	windows []ExchangeWindow
	encoded []byte
}

// NewDuplicateCheck builds a check and takes ownership of the windows. Each window must have deduplication enabled, and is encoded as:
//
//	exchange uv, settings, queue count uv, then each queue ID as a uv delta from the previous ID
func NewDuplicateCheck(windows ...ExchangeWindow) *DuplicateCheck {
	c := &DuplicateCheck{windows: windows}
	for _, w := range windows {
		c.encoded = w.Settings.append(binary.AppendUvarint(c.encoded, w.Exchange))
		c.encoded = binary.AppendUvarint(c.encoded, uint64(len(w.Queues)))
		previous := ID(0)
		for _, id := range w.Queues {
			c.encoded = binary.AppendUvarint(c.encoded, uint64(id-previous))
			previous = id
		}
	}
	return c
}

var neverDuplicate = new(DuplicateCheck)

// NeverDuplicate returns a special check that exempts a moved message from deduplication: the message is not dropped, and its ID is not
// recorded. Every release already exempts a message that has the hop count field. The check is therefore encoded by writing that field,
// even if the count is 0, and works at any cluster level.
func NeverDuplicate() *DuplicateCheck { return neverDuplicate }

// isExtension reports whether a batch stores the check as extensionCheck. The receiver may be nil.
func (c *DuplicateCheck) isExtension() bool { return c != nil && c != neverDuplicate }

// Windows returns the exchange windows, which must not be modified. The receiver may be nil.
func (c *DuplicateCheck) Windows() []ExchangeWindow {
	if c == nil {
		return nil
	}
	return c.windows
}

// size returns an upper bound on the check's encoded size. The receiver may be nil.
func (c *DuplicateCheck) size() int {
	if c == nil {
		return 0
	}
	return 1 + binary.MaxVarintLen32 + len(c.encoded)
}

// decodeDuplicateCheck decodes a check, or returns nil if the input is nil or malformed. It reuses the previous check (which
// may be nil) if the encodings are equal. The result aliases the input.
func decodeDuplicateCheck(encoded []byte, previous *DuplicateCheck) *DuplicateCheck {
	switch {
	case encoded == nil:
		return nil
	case previous != nil && string(previous.encoded) == string(encoded):
		return previous
	}
	c := &DuplicateCheck{encoded: encoded}
	for r := newReader(encoded); r.Len() > 0; {
		w := ExchangeWindow{Exchange: r.Uvarint(), Settings: r.deduplication()}
		id := ID(0)
		for range r.Count(1) {
			next := id + ID(r.Uvarint())
			if next <= id {
				return nil
			}
			id, w.Queues = next, append(w.Queues, next)
		}
		if r.Failed() || w.Exchange == 0 {
			return nil
		}
		c.windows = append(c.windows, w)
	}
	return c
}
