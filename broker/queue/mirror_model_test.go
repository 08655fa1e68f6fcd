package queue

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/dedupid"
	"github.com/warrenmq/warren/internal/statefields"
)

var mirroredQueues = []Settings{
	{DeadLetters: true, DeliveryLimit: Limit{Set: true, N: 2}, Deduplication: Deduplication{TTL: 2000, Size: 6}},
	{Quorum: true, DeadLetters: true, DeliveryLimit: Limit{Set: true, N: 3}},
	{DeadLetters: true, MaxLengthBytes: Limit{Set: true, N: 60}, Overflow: RejectPublishDLX},
	{MaxPriority: 5, MessageTTL: Limit{Set: true, N: 60_000}},
	{Stream: true},
}

const mirroredStream = 5

// traffic drives a site with random commands. Each message has a body of its own, its token, which it keeps when it moves.
type traffic struct {
	*rand.Rand
	site    *site
	tokens  uint64
	backups uint64
}

func (w *traffic) message(n ID, now time.Time) Message {
	w.tokens++
	token := fmt.Sprint("t", w.tokens)
	m := Message{RoutingKey: "k", Properties: properties(token), Body: []byte(token), TTL: NoTTL}
	if w.IntN(3) == 0 {
		m.Extensions = m.Extensions.AppendOwner(Owner(1 + w.IntN(2)))
	}
	switch choice := w.IntN(8); {
	case n == mirroredStream && choice < 4:
		entry := named(fmt.Sprint("p", w.IntN(3)), w.tokens)
		entry.Records = uint16(w.IntN(4))
		m.Extensions = entry.AppendTo(m.Extensions)
	case choice == 0 && n != mirroredStream:
		m.Extensions = m.Extensions.WithDue(now.UnixMilli()+w.Int64N(300), token)
	case choice == 1:
		m.TTL, m.Priority = time.Duration(w.IntN(9))*time.Second, uint8(w.IntN(4))
	case choice == 2:
		m.Stamp = &Stamp{Producer: ProducerID{byte(w.IntN(3))}, Number: w.tokens, Floor: w.tokens - w.Uint64N(w.tokens)}
	case choice == 3:
		m.DuplicateCheck = NewDuplicateCheck(ExchangeWindow{Exchange: 1 + w.Uint64N(2), Settings: Deduplication{TTL: 1000, Size: 4}})
	case choice == 4:
		m.Properties = properties(fmt.Sprint("again", w.IntN(2))) // often a duplicate
	case choice == 5:
		m.Exchange, m.Blind, m.HasPriority, m.Died, m.Hops = "x", []string{"b"}, true, true, 2
	}
	return m
}

// some returns a short range around one of the queue's messages of the given kind.
func (w *traffic) some(held []heldMessage, kind listKind) []Range {
	held = slices.DeleteFunc(slices.Clone(held), func(h heldMessage) bool { return h.kind != kind })
	if len(held) == 0 {
		return []Range{{First: 1, Last: 1}}
	}
	first := held[w.IntN(len(held))].number
	return []Range{{First: first, Last: first + w.Uint64N(3)}}
}

func (w *traffic) step() {
	n := ID(1 + w.IntN(len(mirroredQueues)))
	g, id := w.site.find(n)
	switch choice := w.IntN(20); {
	case choice < 5:
		var b Builder
		for range 1 + w.IntN(5) {
			b.Add([]ID{id}, new(w.message(n, *g.now)))
		}
		g.publishBuilt(&b)
	case choice == 5:
		g.do(Mark{Queue: id, Seq: w.Uint64N(g.state.Queue(id).next), Term: w.Uint64N(2)}, TrimWindows{Queue: id, Exchange: w.Uint64N(3)})
	case choice == 6 && w.IntN(8) == 0:
		g.do(Renew{Queue: id, Life: g.state.Queue(id).next>>epochShift + 1})
	case n == mirroredStream:
		w.streamStep(g, id)
	case choice < 11:
		w.move(g, id)
	default:
		w.queueStep(n, g, id)
	}
}

func (w *traffic) streamStep(g *siteGroup, id ID) {
	name := fmt.Sprint("c", w.IntN(3))
	switch w.IntN(7) {
	case 0, 1:
		g.archive(id, 1+w.IntN(4))
	case 2, 3:
		if head, ok := g.state.Queue(id).Head(1 + w.Uint64N(200)); ok {
			g.do(Purge{Queue: id, Through: head.Last})
		}
	case 4, 5:
		g.do(StoreOffsets{Queue: id, Offsets: []NamedValue{{Name: name, Value: w.Uint64N(50)}}})
	default:
		g.do(DeleteOffset{Queue: id, Name: name})
	}
}

// move publishes a message or a dead letter to another queue, and removes it once that queue has it.
func (w *traffic) move(g *siteGroup, id ID) {
	held := g.held(id)
	if len(held) == 0 {
		return
	}
	h := held[w.IntN(len(held))]
	target, targetID := w.site.find([]ID{1, 2, 4}[w.IntN(3)])
	m := Message{Body: []byte(h.body), TTL: NoTTL, DuplicateCheck: NeverDuplicate()}
	switch numbers := []Range{{First: h.number, Last: h.number}}; h.kind {
	case queuedList:
		target.publish(targetID, m)
		g.do(Settle{Queue: id, Kind: Ack, Ranges: numbers, Bytes: uint64(len(h.body))})
	case deadList:
		target.publish(targetID, m)
		g.do(DeadLettered{Queue: id, Ranges: numbers})
	default:
		var b Builder
		b.Add([]ID{id}, &m)
		g.commit(EncodeMixed(b.SealCarried(), Release{Copies{Queue: id, Numbers: []uint64{h.number}}}))
	}
}

func (w *traffic) queueStep(n ID, g *siteGroup, id ID) {
	held := g.held(id)
	queued := w.some(held, queuedList)
	switch w.IntN(14) {
	case 0, 1, 2, 3:
		g.do(Settle{Queue: id, Kind: Ack + SettleKind(w.IntN(5)), Ranges: queued, Bytes: UnknownBytes})
	case 4:
		g.do(Requeue{Queue: id, Ranges: queued, Failed: w.IntN(2) == 0})
	case 5:
		g.do(Interrupt{Queue: id, Ranges: queued})
	case 6:
		c := Modify{Queue: id, Seq: queued[0].First, NotBefore: w.Int64N(2), Uncounted: w.IntN(3) == 0}
		if w.IntN(2) == 0 {
			c.Annotations = c.Annotations.Append([]byte("k"), fmt.Append(nil, w.IntN(9)))
		}
		g.do(c, Requeue{Queue: id, Ranges: queued})
	case 7:
		g.do(Reschedule{Queue: id, Due: w.Int64N(2) * g.now.UnixMilli(), Ranges: w.some(held, scheduledList)})
	case 8:
		g.do(CancelScheduled{Queue: id, Ranges: w.some(held, scheduledList)})
	case 9, 10:
		g.do(DropDeadLetters{Queue: id, As: DeadLetterNoTarget, Ranges: w.some(held, deadList)})
	case 11:
		g.do(Purge{Queue: id, Through: queued[0].Last, Keep: w.some(held, queuedList)})
	case 12:
		var b Builder
		b.Add([]ID{id}, new(w.message(n, *g.now)))
		id := TxID{Coordinator: Session{Incarnation: 2, Epoch: 1}, Number: w.tokens}
		g.commit(EncodeMixed(b.SealCarried(), Tx{Step: TxCommit, ID: id, Floor: id.Number}))
	default:
		w.backups++
		b, _ := NewRestoreBuilder(Restore{Queue: id, Backup: w.backups})
		history := RestoreSpan{At: 5, Returned: w.Uint32N(3), Failed: w.Uint32N(2), Reason: Reason(w.IntN(2)), Delivered: true}
		if err := b.Add(new(w.message(n, *g.now)), history); err != nil {
			g.t.Fatal(err)
		}
		g.commit(b.Seal(true))
	}
}

// contents lists the messages of each queue, by its number minus 1.
type contents [][]heldMessage

func (s *site) contents() (c contents) {
	for n := range mirroredQueues {
		g, id := s.find(ID(n + 1))
		c = append(c, g.held(id))
	}
	return c
}

func (c contents) tokens() map[string]bool {
	tokens := make(map[string]bool)
	for _, h := range slices.Concat(c...) {
		tokens[h.body] = true
	}
	return tokens
}

// recoveryPoint is the primary just before the last complete round.
type recoveryPoint struct {
	contents
	last []lastNumbers
}

func (s *site) recoveryPoint() recoveryPoint {
	p := recoveryPoint{contents: s.contents()}
	for n := range mirroredQueues {
		g, id := s.find(ID(n + 1))
		p.last = append(p.last, g.state.Queue(id).lastNumbers())
	}
	return p
}

// check verifies what a promotion at this moment must guarantee, given the primary's current messages.
func (p recoveryPoint) check(t *testing.T, primary contents, standby *site) {
	t.Helper()
	copied := standby.contents()
	remaining, have := primary.tokens(), copied.tokens()
	for token := range p.tokens() {
		if remaining[token] && !have[token] {
			t.Fatalf("%s is in no queue of the standby", token)
		}
	}
	for n, before := range p.contents {
		for _, h := range before {
			if slices.Contains(primary[n], h) && !slices.Contains(copied[n], h) {
				t.Fatalf("queue %d lacks %v", n+1, h)
			}
		}
		for _, h := range copied[n] {
			if n+1 != mirroredStream && h.number <= p.last[n][h.kind] && !slices.Contains(before, h) {
				t.Fatalf("queue %d still has %v", n+1, h)
			}
		}
	}
	g, id := standby.find(1)
	for _, h := range slices.Concat(primary...) { // a message may have left the queue that has its ID
		if w := g.state.Queue(id).windows.find(0); w != nil {
			if _, known := w.newest[dedupid.Read(properties(h.body), "", level.Fifth).Digest]; known && !have[h.body] {
				t.Fatalf("the window has the ID of %v, which the standby lacks", h)
			}
		}
	}
}

// pairModel runs rounds between two sites.
type pairModel struct {
	t *testing.T
	traffic
	standby *site
	fields  *statefields.Walker
	since   []uint64
	point   recoveryPoint
	trimmed uint64 // a former primary lacks the stream's messages below this number, which its copy may have kept
}

func newPairModel(t *testing.T, rng *rand.Rand) *pairModel {
	now := time.Unix(1_800_000_000, 0)
	m := &pairModel{t: t, traffic: traffic{Rand: rng, site: newSite(t, &now, 3, 0, mirroredQueues)}}
	m.standby = newSite(t, &now, 1+rng.IntN(2), 10, mirroredQueues)
	m.standby.freeze(true)
	m.point, m.fields = m.site.recoveryPoint(), statefields.NewWalker(t, statefields.Standby)
	return m
}

// round runs one round, which may break off. It commits the pieces in entries of random sizes, some of them twice.
func (m *pairModel) round(busy bool) {
	point := m.site.recoveryPoint()
	stream := &point.contents[mirroredStream-1]
	*stream = slices.DeleteFunc(*stream, func(h heldMessage) bool { return h.number < m.trimmed })
	pieces, started := m.site.capture(m.standby, m.since, func() {
		for busy && m.IntN(3) > 0 {
			m.step()
		}
	})
	complete := !busy || m.IntN(3) > 0
	if !complete {
		pieces = pieces[:m.IntN(len(pieces)+1)]
	}
	primary := m.site.contents()
	for len(pieces) > 0 {
		n := min(len(pieces), 1+m.IntN(2)*m.IntN(12))
		m.standby.mustWrite(pieces[:n]...)
		if n == 1 && m.IntN(4) == 0 {
			m.standby.mustWrite(pieces[0])
		}
		pieces = pieces[n:]
		m.point.check(m.t, primary, m.standby)
	}
	if complete {
		m.since, m.point = started, point
		m.point.check(m.t, primary, m.standby)
	}
}

func (m *pairModel) checkEqual() {
	m.t.Helper()
	for n := range mirroredQueues {
		source, sourceID := m.site.find(ID(n + 1))
		g, id := m.standby.find(ID(n + 1))
		from := uint64(0)
		if n+1 == mirroredStream { // either side may have kept an older segment
			from = max(source.state.Queue(sourceID).First(), g.state.Queue(id).First())
		}
		m.fields.Compare(g.describe(m.fields, id, from), source.describe(m.fields, sourceID, from))
		checkShape(m.t, g.state.Queue(id))
	}
	for _, g := range m.standby.groups {
		checkLedgers(m.t, g.state)
		checkLive(m.t, g.state, 0, g.index())
		if got, want := g.state.Totals(), expectedTotals(g.state); got != want {
			m.t.Fatalf("totals %+v, want %+v", got, want)
		}
	}
}

func (m *pairModel) switchOver() {
	m.site.freeze(true)
	m.round(false)
	m.checkEqual()
	m.standby.freeze(false)
	g, id := m.site.find(mirroredStream)
	m.trimmed = max(m.trimmed, g.state.Queue(id).First())
	m.site, m.standby, m.since = m.standby, m.site, nil
	for _, g := range m.site.groups {
		g.reads = 0
	}
	m.round(false)
	for _, g := range m.site.groups {
		if g.reads > 0 {
			m.t.Fatalf("%d log entries were read to reverse the roles", g.reads)
		}
	}
}

func TestMirrorKeepsThePromisesAtEveryPiece(t *testing.T) {
	useSmallChunks(t, 3, 1)
	defer func(bytes, records int) { pieceBytes, schedulePageRecords = bytes, records }(pieceBytes, schedulePageRecords)
	schedulePageRecords = 4
	rng := newRand(t)
	for range 12 {
		pieceBytes = []int{1, 100, 1 << 18}[rng.IntN(3)]
		m := newPairModel(t, rng)
		for range 25 {
			m.site.share = []uint64{0, 1, 200}[rng.IntN(3)]
			m.randomRound()
		}
	}
}

func (m *pairModel) randomRound() {
	for range m.IntN(25) {
		m.step()
	}
	switch m.IntN(10) {
	case 0:
		m.switchOver()
	case 1, 2:
		m.round(false)
		m.checkEqual()
	case 3:
		m.site.groups[m.IntN(len(m.site.groups))].reload()
	case 4:
		m.standby.groups[m.IntN(len(m.standby.groups))].reload()
		g, id := m.standby.find(mirroredStream)
		g.archive(id, 1+m.IntN(4))
	default:
		m.round(true)
	}
}
