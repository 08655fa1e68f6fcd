package queue

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/statefields"
	"github.com/warrenmq/warren/internal/xmaps"
)

// siteGroup is a group with its log and its segment files. It implements RecordedBodies.
type siteGroup struct {
	t          testing.TB
	now        *time.Time
	state      *State
	log        [][]byte // by index - 1
	files      map[uint64][]StreamChunk
	restoredAt uint64
	reads      int
	elections  uint64
}

// siteGroupOf continues a state that was built in another way. The log needs only the entries whose messages will be read.
func siteGroupOf(t testing.TB, s *State, log map[uint64][]byte) *siteGroup {
	g := &siteGroup{t: t, now: new(time.Unix(1_800_000_000, 0)), state: s, log: make([][]byte, s.index)}
	for index, batch := range log {
		g.log[index-1] = batch
	}
	return g
}

func (g *siteGroup) commit(batch []byte) []Result {
	g.t.Helper()
	if err := Verify(batch); err != nil {
		g.t.Fatal(err)
	}
	commands, _ := Decode(batch)
	g.log, *g.now = append(g.log, batch), g.now.Add(7*time.Millisecond)
	results, _ := g.state.Apply(Entry{Index: g.index(), Term: 1 + g.elections, AppendedAt: *g.now, Commands: commands})
	return results
}

func (g *siteGroup) do(cs ...Command) []Result { return g.commit(EncodeCommands(cs...)) }
func (g *siteGroup) index() uint64             { return uint64(len(g.log)) }

func (g *siteGroup) publish(id ID, messages ...Message) {
	var b Builder
	for i := range messages {
		b.Add([]ID{id}, &messages[i])
	}
	g.publishBuilt(&b)
}

func (g *siteGroup) publishBuilt(b *Builder) {
	session := Session{Incarnation: 1, Epoch: 1}
	g.commit(b.Seal(session, g.state.LastSeq(session)+1))
}

func (g *siteGroup) Payload(index uint64) ([]byte, error) {
	g.reads++
	return g.log[index-1], nil
}

func (g *siteGroup) ReadSegment(s Segment, from uint64, into *StreamBuffer, _ int) error {
	for _, c := range g.files[s.Number] {
		if c.Next() > from && len(into.Chunks) < 2 {
			into.Chunks = append(into.Chunks, c)
		}
	}
	return nil
}

// archive moves the oldest runs of a stream to a segment.
func (g *siteGroup) archive(id ID, runs int) {
	var chunks []StreamChunk
	for r := range g.state.Queue(id).Runs(0) {
		c, err := ReadChunk(g.log[r.Ref.Index-1], r.Ref.Ordinal, r.First, r.Count, 1<<30)
		if err != nil || c.Count != r.Count {
			g.t.Fatalf("run %+v yields %d messages: %v", r, c.Count, err)
		}
		if c.At = r.At; len(chunks) < runs {
			chunks = append(chunks, c)
		}
	}
	if len(chunks) == 0 {
		return
	}
	if closed := g.do(CloseSegment{Queue: id, Last: chunks[len(chunks)-1].Next() - 1})[0]; closed.Status == Applied {
		xmaps.Put(&g.files, closed.Seq, chunks)
		size := 104 // like a file of format 2
		for _, c := range chunks {
			size += 28 + len(c.Data)
		}
		g.do(CommitSegment{Queue: id, Number: closed.Seq, Size: uint64(size), Checksum: 1})
	}
}

// reload replaces the state with its snapshot.
func (g *siteGroup) reload() {
	g.t.Helper()
	snapshot := g.state.AppendSnapshot(nil)
	s, err := RestoreState(snapshot)
	if err != nil || !bytes.Equal(s.AppendSnapshot(nil), snapshot) {
		g.t.Fatalf("the snapshot changes when it is restored: %v", err)
	}
	statefields.NewWalker(g.t, statefields.Snapshot).RequireEqual(s, g.state)
	g.state, g.restoredAt = s, g.index()
}

// message reads a message from the log or from a segment, and returns its append time if it is in a segment.
func (g *siteGroup) message(ref Ref, seq uint64) (m Message, at int64) {
	number, archived := ref.Segment()
	if !archived {
		m, err := ReadMessage(g.log[ref.Index-1], ref.Ordinal)
		if err != nil {
			g.t.Fatal(err)
		}
		m.ClearPosition()
		return m, 0
	}
	var cursor StreamCursor
	for i := range g.files[number] {
		for cursor.Reset(&g.files[number][i]); cursor.Advance(); {
			if m = cursor.Message(&m); cursor.Seq <= seq && seq < cursor.Seq+uint64(m.Ordinals()) {
				return m, g.files[number][i].At
			}
		}
	}
	g.t.Fatalf("segment %d lacks message %d", number, seq)
	return m, 0
}

// heldMessage identifies one message.
type heldMessage struct {
	kind   listKind
	number uint64
	body   string
}

// held lists a queue's messages.
func (g *siteGroup) held(id ID) (list []heldMessage) {
	q := g.state.Queue(id)
	if q == nil {
		return nil
	}
	add := func(kind listKind, number uint64, ref Ref) {
		m, _ := g.message(ref, number)
		list = append(list, heldMessage{kind: kind, number: number, body: string(m.Body)})
	}
	for it, ok := q.After(0); ok; it, ok = q.After(it.Seq) {
		add(queuedList, it.Seq, it.Ref)
	}
	for _, it := range q.ScheduledAfter(0, 1<<30) {
		add(scheduledList, it.Number, it.Ref)
	}
	for _, d := range q.DeadLetters(0, 1<<30) {
		add(deadList, d.Number, d.Ref)
	}
	return list
}

// describe returns the stored fields of a queue, in a form that does not depend on the cluster. It omits a stream's messages below from.
func (g *siteGroup) describe(w *statefields.Walker, id ID, from uint64) statefields.Description {
	return w.Describe(g.state.Queue(id), g.views(id, from))
}

func (g *siteGroup) views(id ID, from uint64) statefields.Views {
	q := g.state.Queue(id)
	read := func(it *Item) any {
		m, _ := g.message(it.Ref, it.Seq)
		it.Modification.ApplyTo(&m)
		return m
	}
	views := statefields.Views{
		"queue.Queue.id":          func(any) any { return q.id == id },
		"queue.Queue.List()":      func(any) any { return q.List(nil, max(from, 1)-1, 1<<30) },
		"queue.Item.Ref":          func(it any) any { return read(it.(*Item)) },
		"queue.ScheduledItem.Ref": func(it any) any { return read(&Item{Ref: it.(*ScheduledItem).Ref}) },
		"queue.Modification": func(d any) any {
			if d.(*Modification).dead { // it is part of the copied message
				return nil
			}
			return *d.(*Modification)
		},
	}
	if q.settings.Stream { // each cluster closes its own segments
		views["queue.Queue.bytes"] = func(any) any { return nil }
		views["queue.Item.At"] = func(p any) any {
			it := p.(*Item)
			_, at := g.message(it.Ref, it.Seq)
			return cmp.Or(at, it.At.UnixNano())
		}
	}
	return views
}

// site is a cluster. The queue with the number n has the ID n + shift.
type site struct {
	groups []*siteGroup
	shift  ID
	epoch  uint64
	saved  uint64 // the last result of ShareMessages

	// These fields shape the rounds of a primary.
	share              uint64
	early, streamsOnly bool
	separate           bool // no shared pieces
}

func newSite(t testing.TB, now *time.Time, groups int, shift ID, queues []Settings) *site {
	s := &site{shift: shift}
	for range groups {
		g := &siteGroup{t: t, now: now, state: NewState()}
		g.do(Level{Level: level.Fifth})
		s.groups = append(s.groups, g)
	}
	for i, settings := range queues {
		g, id := s.find(ID(i + 1))
		settings.VHost, settings.Name = "/", fmt.Sprint("q", i+1)
		g.do(Configure{Queue: id, Settings: settings})
	}
	return s
}

func (s *site) find(n ID) (*siteGroup, ID) { return s.groups[int(n)%len(s.groups)], n + s.shift }

func (s *site) freeze(frozen bool) {
	s.epoch++
	for _, g := range s.groups {
		g.do(Freeze{Epoch: s.epoch, Frozen: frozen})
	}
}

// sitePiece is a piece for the queue with the given number.
type sitePiece struct {
	queue ID
	data  []byte
}

// capture runs the source's side of a round, and calls between before each step. It returns the pieces, and the index of each start.
func (s *site) capture(to *site, since []uint64, between func()) (pieces []sitePiece, started []uint64) {
	recordings := make([]*Recording, len(s.groups))
	for i, g := range s.groups {
		between()
		from := uint64(0)
		if since != nil && since[i] >= g.restoredAt {
			from = since[i]
		}
		recordings[i], started = g.state.Record(from), append(started, g.index())
		for recordings[i].Copy(1) {
			between()
		}
	}
	emit := func(id ID, piece []byte) error {
		pieces = append(pieces, sitePiece{id - s.shift, slices.Clone(piece)})
		return nil
	}
	for i, g := range s.groups {
		between()
		changed, _, err := recordings[i].Cut()
		between()
		for _, id := range changed {
			if copyGroup, copyID := to.find(id - s.shift); err == nil {
				_, err = recordings[i].Select(id, copyGroup.state.PositionOf(copyGroup.state.Queue(copyID)))
			}
		}
		if !s.separate {
			s.saved = recordings[i].ShareMessages()
		}
		for more := 1; err == nil && more > 0 && !s.early; {
			more, err = recordings[i].AdditionsUpTo(cmp.Or(s.share, math.MaxUint64), g, emit)
		}
		if err != nil {
			g.t.Fatal(err)
		}
	}
	for i, g := range s.groups {
		removals := recordings[i].Removals
		if s.early {
			removals = func(emit func(ID, []byte) error) error { return recordings[i].EarlyRemovals(s.streamsOnly, emit) }
		}
		if err := removals(emit); err != nil {
			g.t.Fatal(err)
		}
	}
	return pieces, started
}

// write commits pieces, with as few entries as possible, and returns their statuses by group.
func (s *site) write(pieces ...sitePiece) (statuses []Status) {
	for _, g := range s.groups {
		var b MirrorBuilder
		seal := func() {
			for _, r := range g.commit(b.Seal(s.epoch))[1:] {
				statuses = append(statuses, r.Status)
			}
		}
		for _, p := range pieces {
			if sources := SharedPieceQueues(p.data); sources != nil {
				s.addShared(&b, g, sources, p)
			} else if target, id := s.find(p.queue); target == g {
				if err := b.Add(id, p.data); err != nil {
					g.t.Fatalf("piece %x: %v", p.data, err)
				}
			}
			if b.Full() {
				seal()
			}
		}
		if len(b.commands) > 0 {
			seal()
		}
	}
	return statuses
}

// addShared adds a shared piece for those of its queues that are in g.
func (s *site) addShared(b *MirrorBuilder, g *siteGroup, sources []ID, p sitePiece) {
	to := make([]ID, len(sources))
	for i, source := range sources {
		if target, id := s.find(source - sources[0] + p.queue); target == g {
			to[i] = id
		}
	}
	if slices.Max(to) == 0 {
		return
	}
	if err := b.AddShared(to, p.data); err != nil {
		g.t.Fatalf("piece %x: %v", p.data, err)
	}
}

// mustWrite is like write, but every piece must be applied.
func (s *site) mustWrite(pieces ...sitePiece) {
	s.groups[0].t.Helper()
	if statuses := s.write(pieces...); slices.ContainsFunc(statuses, func(s Status) bool { return s != Applied }) {
		s.groups[0].t.Fatalf("statuses %v of the pieces %x", statuses, pieces)
	}
}
