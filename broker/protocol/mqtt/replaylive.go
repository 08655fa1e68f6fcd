package mqtt

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
)

// A live update does not say whether it is older or newer than a page's entry. Even after the page's wait, an old one can arrive from a
// publisher's previous connection on another node. A replay therefore prefers values that it has read from the store. If a different
// live value overtakes an entry, the replay looks the topic up again. An update is stored before it is routed, so the lookup finds that
// value or a later one.
//
// A busy publisher could overtake every lookup. However, the value that a lookup finds also arrives live, and no wait is needed once the
// client has it. A lookup's entry is then sent before the topic's next update.

// maxOvertaken limits the lookups of a topic, because a value that a full queue refuses or drops never arrives live. The last lookup's
// entry takes the value of an update that overtakes it.
const maxOvertaken = 3

// liveState relates a page's entry to the last live update of its topic that the client was sent.
type liveState uint8

const (
	liveNone      liveState = iota // no update is known
	liveSame                       // the update has the entry's value
	liveDifferent                  // the update has overtaken the entry
)

// observe compares a live retained update with the page's entries for the same topic, just before the update is sent.
func (r *replay) observe(live *item) {
	if r == nil || !live.update {
		return
	}
	for _, s := range r.searches {
		if s.kind != noteLookup { // deferOvertaken puts its lookups first
			break
		}
		if s.topic == live.topic {
			s.lastLive = valueDigest(live.payload, live.properties)
		}
	}
	if r.page == nil {
		return
	}
	r.dropEntries(func(e *pageEntry) bool {
		switch {
		case e.search == nil || e.Topic != live.topic:
			return false
		case bytes.Equal(e.Payload, live.payload) && bytes.Equal(e.Properties, live.properties):
			r.markSame(e)
		case e.live == liveSame && e.search.kind == noteLookup && e.sendsAtOnce():
			r.send(e)
			r.endSearches(func(s *search) bool { return s == e.search })
			return true
		case e.search.overtaken >= maxOvertaken:
			r.takeLiveValue(e, live)
			return len(live.payload) == 0 // the update clears the topic
		default:
			e.live = liveDifferent
		}
		e.lastLive = valueDigest(live.payload, live.properties)
		return false
	})
}

// takeLiveValue replaces e's value. It keeps the QoS, which the journal may already have recorded.
func (r *replay) takeLiveValue(e *pageEntry, live *item) {
	r.page.memory.Charge(int64(max(0, len(live.payload)+len(live.properties)-e.charged)))
	e.charged = max(e.charged, len(live.payload)+len(live.properties))
	e.Payload, e.Properties, e.ExpiresAt, e.live = bytes.Clone(live.payload), bytes.Clone(live.properties), time.Time{}, liveSame
	if live.expires {
		e.ExpiresAt = r.box.conn.server.node.Clock.Now().Add(time.Duration(live.expiry) * time.Second)
	}
}

// sendsAtOnce reports whether sending e needs neither room in the client's window nor a commit of the journal.
func (e *pageEntry) sendsAtOnce() bool { return e.QoS == 0 && !e.search.journaled }

// markSame records that the client has e's value as a live message. If e is from a lookup and cannot be sent at once, the page becomes due,
// which holds back the topic's next update.
func (r *replay) markSame(e *pageEntry) {
	e.live = liveSame
	if e.search.kind == noteLookup && !e.sendsAtOnce() {
		r.page.due, r.page.older = true, 0
		r.notify()
	}
}

// compareLookups finds the new page's entries whose values were sent live before the read.
func (r *replay) compareLookups() {
	for _, e := range r.page.entries {
		if e.search == nil || e.search.lastLive == 0 {
			continue
		}
		if e.lastLive = e.search.lastLive; e.lastLive == valueDigest(e.Payload, e.Properties) {
			r.markSame(e)
		}
	}
}

// deferOvertaken replaces the overtaken entries with lookups. A due page has not finished its wait, so it keeps only the entries that need
// none. The lookups precede the other searches, which limits their number.
func (r *replay) deferOvertaken() (journaled bool) {
	var lookups []*search
	r.dropEntries(func(e *pageEntry) bool {
		s := e.search
		if s == nil || e.live == liveSame || (e.live == liveNone && !r.page.due) {
			return false
		}
		lookup := &search{journaled: s.journaled, lastLive: e.lastLive, overtaken: s.overtaken, replayNote: replayNote{
			kind: noteLookup, options: s.options, subscriptionID: s.subscriptionID, filter: s.filter, topic: strings.Clone(e.Topic),
		}}
		if e.live == liveDifferent {
			lookup.overtaken++
		}
		if s.journaled {
			r.journal.put(&lookup.replayNote)
			journaled = true
		}
		lookups = append(lookups, lookup)
		return true
	})
	r.searches = slices.Insert(r.searches, 0, lookups...)
	return journaled
}

func valueDigest(payload, properties []byte) uint64 {
	return digestOf(&convert.Message{Payload: payload, Properties: properties})
}
