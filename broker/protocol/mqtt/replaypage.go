package mqtt

import (
	"context"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/budget"
)

const (
	// pageBytes limits the total size of a page's messages. If one message exceeds the limit, its page is enlarged to fit.
	pageBytes    = 64 << 10
	pageMessages = 256
	// journaledPageMessages is lower than pageMessages, because a resumed session looks up each journaled message separately.
	journaledPageMessages = 64
	// pageReads limits the number of queries for one page, because SUBACK waits for the first page.
	pageReads = 16
	// entryBytes is the approximate memory of a page's entry without its contents.
	entryBytes = 512
)

// replayPage holds the next retained messages for a client. They are either all resends, or all found by searches.
type replayPage struct {
	entries   []*pageEntry // not sent yet
	free      int64        // the reserved bytes that no message uses
	needBytes int64        // the size of the message that did not fit
	memory    *budget.Account

	resends  []*replayNote // the resends that the page covers
	obsolete []*replayNote // the resends whose message is no longer stored
	searches []searchProgress

	// See replayorder.go.
	unordered bool   // a live message that is older than an entry may remain to be sent
	unrouted  bool   // a live message that is older than an entry may not have reached its queues
	older     uint64 // number of queued messages that must be sent before the page
	due       bool   // the page stops waiting, because an entry must precede the next queued messages
}

type pageEntry struct {
	convert.Message
	search *search     // nil for a resend
	note   *replayNote // nil unless the message is in the journal

	// See replaylive.go.
	live     liveState
	lastLive uint64 // like search.lastLive
	charged  int    // bytes that takeLiveValue has added to the page's memory
}

type searchProgress struct {
	search  *search
	next    string // where the search continues, or "" if it is complete
	version uint64 // the version of the store at the read
}

// readPage reads the next page in the given phase. The searches do not advance yet, so the page may be read again.
func (r *replay) readPage(ctx context.Context, memory *budget.Account, phase replayPhase) (*replayPage, error) {
	for limit := int64(pageBytes); ; {
		if err := r.reserve(ctx, memory, limit+pageMessages*entryBytes); err != nil {
			return nil, err
		}
		var resends []*replayNote
		var searches []*search
		r.update(func() {
			r.phase, resends = phase, r.resends[:min(len(r.resends), pageReads)]
			searches = slices.Clone(r.searches[:min(len(r.searches), pageReads)])
		})
		p := &replayPage{free: limit, memory: memory}
		var err error
		if len(resends) > 0 {
			err = p.readResends(ctx, r.box.conn, resends)
		} else {
			err = p.readSearches(ctx, r.box.conn, searches)
		}
		if err != nil {
			return nil, err
		}
		if len(p.entries) == 0 && p.needBytes > limit {
			limit = p.needBytes
			continue
		}
		memory.Set(limit - p.free + int64(len(p.entries))*entryBytes)
		return p, nil
	}
}

// install makes a page the current one. It leaves out the messages of searches that have ended during the read.
func (r *replay) install(p *replayPage) {
	r.update(func() {
		r.phase, r.page = replayOrdering, p
		r.dropEntries(func(e *pageEntry) bool { return e.search != nil && e.search.ended })
		r.compareLookups()
		p.unordered = p.unordered && len(p.entries) > 0 && !p.due
	})
}

// reserve drops the current page and takes the memory for the next one. It holds no memory while it waits.
func (r *replay) reserve(ctx context.Context, memory *budget.Account, bytes int64) error {
	r.update(func() { r.page = nil })
	memory.Set(0)
	acquired := memory.TryAcquire(bytes)
	if acquired {
		return nil
	}
	r.update(func() { r.phase = replayWaiting })
	return memory.Acquire(ctx, bytes)
}

// readResends reads the messages of the leading notes. It stops at a note with a different queue position (replayNote.after), because
// queued messages may have to be sent in between.
func (p *replayPage) readResends(ctx context.Context, c *conn, notes []*replayNote) error {
	p.unordered = true
	for _, n := range notes {
		if n.after != notes[0].after || p.free <= 0 {
			break
		}
		q := n.query()
		q.MaxMessages, q.MaxBytes = 1, p.free
		result, err := c.readRetained(ctx, q)
		if err != nil || result.NeedBytes > 0 {
			p.needBytes = result.NeedBytes
			return err
		}
		p.resends = append(p.resends, n)
		if len(result.Messages) == 0 {
			p.obsolete = append(p.obsolete, n)
		} else if m, _ := n.message(result.Messages[0], c.key.ClientID); digestOf(&m) != n.digest {
			p.obsolete = append(p.obsolete, n)
		} else {
			p.add(&pageEntry{Message: m, note: n}, result.Messages[0])
		}
	}
	return nil
}

// readSearches continues the searches in order, until the page is full or a search has more to read.
func (p *replayPage) readSearches(ctx context.Context, c *conn, searches []*search) error {
	for i, s := range searches {
		if i > 0 && (s.kind == noteLookup) != (searches[0].kind == noteLookup) { // a lookup can cut short its page's wait
			break
		}
		q := s.query()
		q.MaxMessages, q.MaxBytes = pageMessages-len(p.entries), p.free
		if s.journaled {
			q.MaxMessages = journaledPageMessages - len(p.entries)
		}
		if q.MaxMessages <= 0 || q.MaxBytes <= 0 {
			break
		}
		result, err := c.readRetained(ctx, q)
		if err != nil {
			return err
		}
		if s.kind == noteLookup && result.NeedBytes > 0 { // a lookup has no position, so any progress would complete it
			p.needBytes = result.NeedBytes
			break
		}
		p.searches = append(p.searches, searchProgress{s, result.Next, result.Version})
		p.checkOrder(s, &result)
		for _, stored := range result.Messages {
			m, wanted := s.message(stored, c.key.ClientID)
			if wanted && (m.QoS == 0 || m.Topic >= s.enqueuedBelow) {
				p.add(&pageEntry{Message: m, search: s}, stored)
			}
		}
		if result.Next != "" {
			p.needBytes = result.NeedBytes
			break
		}
	}
	return nil
}

func (p *replayPage) add(e *pageEntry, stored *mqttstate.Retained) {
	p.entries = append(p.entries, e)
	p.free -= int64(stored.Size())
}

// advance moves the replay past a page. It reports whether the journal must be committed before the page is sent.
func (r *replay) advance(p *replayPage) (noted bool) {
	r.resends = r.resends[len(p.resends):]
	for _, n := range p.obsolete {
		r.replaceResend(n)
	}
	var complete []*search
	for _, progress := range p.searches {
		s := progress.search
		if progress.next == "" || s.ended || s.kind == noteLookup {
			complete = append(complete, s)
			continue
		}
		s.topic = progress.next
		if p.unordered {
			s.ordered = progress.version
		}
		if s.journaled {
			r.journal.put(&s.replayNote)
		}
	}
	r.endSearches(func(s *search) bool { return slices.Contains(complete, s) })
	noted = r.deferOvertaken()
	for _, e := range p.entries {
		s := e.search
		if s == nil || !s.journaled {
			continue
		}
		noted = true // even for QoS 0, because the search must not find the message again after a node failure
		if e.QoS > 0 {
			e.note = &replayNote{
				kind: noteSent, options: s.options&packet.NoLocal | packet.Options(e.QoS), subscriptionID: s.subscriptionID, filter: s.filter,
				topic: strings.Clone(e.Topic), packetID: r.box.localID(), after: r.box.queue.highest, digest: digestOf(&e.Message),
			}
			r.journal.put(e.note)
		}
	}
	return noted
}

// replaceResend handles an unacknowledged message that was replaced or deleted while the client was offline. The client gets the topic's
// current message instead. With QoS 2, the client may still hold the old packet ID, so PUBREL is sent to free it.
func (r *replay) replaceResend(n *replayNote) {
	if s := r.box.subs.find("", n.filter); s != nil {
		r.add(&search{journaled: true, replayNote: replayNote{kind: noteLookup, options: s.options, subscriptionID: s.id, filter: n.filter, topic: n.topic}})
	}
	if n.options.QoS() < 2 {
		r.journal.remove(n)
		return
	}
	r.box.addFlight(n.packetID, flight{qos: 2, step: releasing})
	r.journal.release(n)
}

func (r *replay) dropEntries(selected func(*pageEntry) bool) {
	r.page.entries = slices.DeleteFunc(r.page.entries, func(e *pageEntry) bool {
		drop := selected(e)
		if drop {
			r.drop(e)
		}
		return drop
	})
}

// drop forgets an entry that will not be sent.
func (r *replay) drop(e *pageEntry) {
	if e.note != nil {
		r.journal.remove(e.note)
	}
	r.notify()
}

// sendPage sends as many of the page's messages as the client's window allows.
func (r *replay) sendPage() {
	if r == nil || r.phase != replaySending || r.page == nil {
		return
	}
	r.deferOvertaken()
	for p := r.page; len(p.entries) > 0 && (p.entries[0].QoS == 0 || r.box.hasRoom()); p.entries = p.entries[1:] {
		r.send(p.entries[0])
	}
}

func (r *replay) send(e *pageEntry) {
	b, c := r.box, r.box.conn
	it := publishItem(&e.Message, directGrant(&e.Message), c.server.node.Clock)
	it.replayed, it.update, it.dup = true, false, e.search == nil
	switch {
	case !it.dup && b.expired(e.ExpiresAt):
		r.drop(e)
		return
	case !c.out.fits(&it):
		c.client.CountUnsent(stats.UnsentTooLarge)
		r.drop(e)
		return
	case e.note != nil:
		it.id = e.note.packetID
	case it.qos > 0:
		it.id = b.localID()
	}
	if it.qos > 0 {
		b.addFlight(it.id, flight{qos: it.qos})
	}
	if it.qos > 0 && c.session.durable && c.core.Traced() {
		r.trace(&e.Message, it.dup)
	}
	r.unwritten++
	c.out.Send(it, 0)
}

// trace copies a retained message to the firehose as a delivery from the session's queue. The trace is therefore the same as
// below cluster level 4, where the message passes through that queue.
func (r *replay) trace(m *convert.Message, redelivered bool) {
	c := r.box.conn
	encoder := convert.Encoder{Converter: c.server.converter}
	stored, err := encoder.Encode(m, c.server.node.Clock.Now())
	if err != nil {
		c.client.Logger().Debug("cannot trace the delivery of a retained MQTT message", "topic", m.Topic, "error", err)
		return
	}
	c.core.TraceDelivery(r.box.queue.subscriber.Queue.Name, stored, redelivered)
}
