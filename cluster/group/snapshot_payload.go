package group

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/optional"
)

// ingestSyncBytes is the number of payload bytes to ingest between syncs. An interrupted transfer resumes from the last sync.
const ingestSyncBytes = 4 << 20

var errSuperseded = errors.New("snapshot transfer was superseded by a newer transfer")

// snapshotPayload sends and receives the message bodies that accompany this group's snapshots. It implements
// peer.Bodies.
type snapshotPayload struct {
	group *Group

	mu       sync.Mutex
	number   int             // identifies the incoming transfer
	progress payloadProgress // of the incoming transfer

	// storing orders the writes of progress to the stable store, and is taken before mu. Virtual time would stop at a mutex.
	storing chan struct{}
}

var (
	_ optional.Resumer[peer.BodySink] = (*snapshotPayload)(nil)
	_ optional.Pauser                 = (*snapshotPayload)(nil)
)

// liveEntry identifies a log entry and lists the ordinals of its unsettled messages.
type liveEntry struct {
	index    uint64
	ordinals []uint32
}

// Send sends the bodies of the currently unsettled messages. It is safe to omit messages settled after the snapshot, because the receiver
// reads no messages until it has applied those settlements.
//
// Send also skips a body that is already compacted although this replica has yet to apply the message's settlement. Waiting for that
// settlement could deadlock, because the group may be unable to commit until the receiver has the snapshot.
func (b *snapshotPayload) Send(serverID string, have, through uint64, to func(index, term uint64, payload []byte) error) (settledBy uint64, err error) {
	return b.SendPausing(serverID, have, through, to, func() error { return nil })
}

// SendPausing implements optional.Pauser.
func (b *snapshotPayload) SendPausing(serverID string, have, through uint64, to func(index, term uint64, payload []byte) error,
	pause func() error) (settledBy uint64, err error) {
	g := b.group
	g.holds.begin(serverID, through)
	defer func() { g.holds.end(serverID, err == nil) }()
	w := window{next: have + 1, last: through}
	for w.more() {
		for _, e := range g.fsm.liveIn(&w) {
			if err = b.send(serverID, e, to); err == nil {
				err = pause()
			}
			if err != nil {
				return 0, fmt.Errorf("send snapshot payload for entry %d: %w", e.index, err)
			}
		}
	}
	return b.settledBy(), nil
}

// settledBy returns a log index by which all messages are settled that this leader or an earlier one omitted. The receiver can therefore
// keep the bodies that earlier leaders sent. A leader omits only messages whose settlement is committed, and the log of every later leader
// contains those settlements. A leader that serves the group has also applied them.
func (b *snapshotPayload) settledBy() uint64 {
	g := b.group
	if l := g.leadership.Load(); l != nil && l.term == g.raft.CurrentTerm() && g.ledSince.Load() != 0 {
		return g.fsm.settledBy()
	}
	return max(g.fsm.settledBy(), g.raft.LastIndex())
}

func (b *snapshotPayload) send(serverID string, e liveEntry, to func(index, term uint64, payload []byte) error) error {
	term, payload, endTurn, err := b.readInTurn(serverID, e.index)
	if b.group.repairer.await(e.index, err) {
		term, payload, endTurn, err = b.readInTurn(serverID, e.index)
	}
	if errors.Is(err, raft.ErrLogNotFound) {
		if b.group.fsm.needs(e.index) {
			return err
		}
		return nil // already compacted: the messages were settled after the lookup, or by an unapplied entry
	}
	if err != nil {
		return err
	}
	defer endTurn()
	return to(e.index, term, queue.CompactBatch(payload, e.ordinals))
}

// readInTurn waits for the turn to send an entry to a peer, and then reads the entry. After an error, the turn has already ended, so that
// a repair does not delay the other groups.
func (b *snapshotPayload) readInTurn(serverID string, index uint64) (term uint64, payload []byte, endTurn func(), err error) {
	endTurn, err = b.group.transport.AwaitPayloadTurn(serverID)
	if err != nil {
		return 0, nil, nil, err
	}
	term, payload, err = b.group.entries.Body(index)
	if err != nil {
		endTurn()
		return 0, nil, nil, err
	}
	return term, payload, endTurn, nil
}

// Receive starts to store the message bodies that accompany a snapshot from an older release. Such a leader does not account for the
// messages that earlier leaders omitted, so an interrupted transfer resumes only within the same term.
func (b *snapshotPayload) Receive(term uint64) peer.BodySink {
	return b.begin(term, func(earlier uint64) bool { return earlier == term })
}

// Resume starts to store the message bodies that accompany a snapshot. It continues an interrupted transfer from this term or an earlier
// one, even after a restart. settledBy explains why that is safe. A forced recovery rewrites the log, so the recovery epoch must be the same.
func (b *snapshotPayload) Resume(term uint64) peer.BodySink {
	return b.begin(term, func(earlier uint64) bool { return peer.FirstTerm(b.group.epoch) <= earlier && earlier <= term })
}

// begin starts a transfer. It keeps the progress of the previous transfer if "continues" accepts the term of that transfer.
func (b *snapshotPayload) begin(term uint64, continues func(earlier uint64) bool) *payloadSink {
	g := b.group
	b.storing <- struct{}{}
	defer func() { <-b.storing }()
	progress, err := loadPayloadProgress(g.stable)
	wiped := !g.entries.Adopted() || !g.entries.Has(progress.received)
	if err == nil && progress.received > 0 && (wiped || !continues(progress.term)) {
		progress = payloadProgress{}
		err = progress.store(g.stable)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.number++
	b.progress = payloadProgress{term: term, received: progress.received}
	return &payloadSink{payload: b, number: b.number, err: err}
}

// advance durably records that the transfer with the given number has received all bodies up to index.
func (b *snapshotPayload) advance(number int, index uint64) error {
	b.storing <- struct{}{}
	defer func() { <-b.storing }()
	b.mu.Lock()
	current := number == b.number
	if current {
		b.progress.received = max(b.progress.received, index)
	}
	progress := b.progress
	b.mu.Unlock()
	if !current {
		return nil
	}
	return progress.store(b.group.stable)
}

// payloadSink ingests a snapshot payload into the group's log.
type payloadSink struct {
	payload *snapshotPayload
	number  int
	last    uint64
	pending int   // bytes
	err     error // why the transfer could not start
}

// Have returns the index up to which this replica has all bodies. The bodies come from applied entries or an earlier transfer.
func (s *payloadSink) Have() uint64 {
	s.payload.mu.Lock()
	defer s.payload.mu.Unlock()
	return max(s.payload.progress.received, s.payload.group.fsm.position())
}

func (s *payloadSink) Adopt(index, term uint64, payload []byte) error {
	if err := s.checkCurrent(); err != nil {
		return err
	}
	if index <= s.last {
		return fmt.Errorf("group %d: snapshot payload is out of order: received entry %d after entry %d", s.payload.group.id, index, s.last)
	}
	if err := s.payload.group.entries.Adopt(index, term, payload); err != nil {
		return s.payload.group.space.note(err)
	}
	s.last = index
	s.pending += len(payload)
	if s.pending < ingestSyncBytes {
		return nil
	}
	return s.sync()
}

// checkCurrent fails if the transfer could not start, or if a newer transfer has started.
func (s *payloadSink) checkCurrent() error {
	s.payload.mu.Lock()
	defer s.payload.mu.Unlock()
	if s.number != s.payload.number {
		return errSuperseded
	}
	return s.err
}

func (s *payloadSink) sync() error {
	if s.pending == 0 {
		return nil
	}
	if err := s.payload.group.entries.SyncAdopted(); err != nil {
		return s.payload.group.space.note(err)
	}
	s.pending = 0
	return s.payload.advance(s.number, s.last)
}

// Finish syncs the received bodies. It also stores settledBy, the log index by which every message that the sender omitted is settled.
func (s *payloadSink) Finish(settledBy uint64) error {
	if err := s.checkCurrent(); err != nil {
		return err
	}
	if err := s.sync(); err != nil {
		return err
	}
	return s.payload.group.awaitSettlement(settledBy)
}

// keySettledBy is the stable store key for the log index up to which missing bodies are tolerated. The sender of a snapshot omits the
// bodies of messages that were settled after it. The receiver's state still lists those messages until it has applied that index.
var keySettledBy = []byte("SettledBy")

// awaitSettlement durably records that bodies may be missing until entry settledBy is applied. It runs before Raft installs a snapshot,
// and before a full follower drops bodies.
func (g *Group) awaitSettlement(settledBy uint64) error {
	g.settling <- struct{}{}
	defer func() { <-g.settling }()
	known, err := storedNumber(g.stable, keySettledBy)
	if err != nil {
		return err
	}
	if settledBy > known {
		if err := g.stable.SetUint64(keySettledBy, settledBy); err != nil {
			return err
		}
	}
	g.fsm.awaitOmitted(max(settledBy, known))
	return nil
}

// position returns the last applied index.
func (f *fsm) position() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.last
}

// settledBy returns the log index by which all messages without a local body are settled.
func (f *fsm) settledBy() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return max(f.last, f.awaited.settledBy)
}

// needs reports whether an entry has unsettled messages and is not one of the entries that may be missing for now.
func (f *fsm) needs(index uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, awaited := slices.BinarySearch(f.awaited.entries, index)
	return !awaited && f.last >= f.awaited.omittedUntil && f.live(index)
}

// liveIn advances w by one chunk of the log, and returns that chunk's entries that have unsettled messages.
func (f *fsm) liveIn(w *window) (batch []liveEntry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w.visit(f.state, func(index uint64, ordinals []uint32) {
		batch = append(batch, liveEntry{index, append([]uint32{}, ordinals...)})
	})
	return batch
}

// window iterates over entries in chunks. It adapts the chunk size so that each chunk takes little time and memory.
type window struct {
	next, last uint64
	width      uint64
}

const (
	leastWindow  = 64
	windowWeight = 32 << 10 // target chunk size; each message and each entry counts as 1
)

func (w *window) more() bool { return w.next <= w.last && w.next > 0 }

// visit calls live for each live entry in the next chunk.
func (w *window) visit(s *queue.State, live func(index uint64, ordinals []uint32)) {
	w.width = max(w.width, leastWindow)
	end := w.last
	if w.last-w.next >= w.width {
		end = w.next + w.width - 1
	}
	weight := 0
	s.LiveEntries(w.next, end, func(index uint64, ordinals []uint32) bool {
		weight += 1 + len(ordinals)
		live(index, ordinals)
		return true
	})
	switch {
	case weight > windowWeight:
		w.width /= 2
	case weight < windowWeight/4 && w.width < 1<<40:
		w.width *= 2
	}
	w.next = end + 1
}

// keyPayloadProgress is the stable store key for a payloadProgress. Older releases ignore it.
var keyPayloadProgress = []byte("PayloadProgress")

// payloadProgress says how far a replica has received the message bodies that accompany a snapshot.
type payloadProgress struct {
	term     uint64 // of the last leader that sent bodies
	received uint64 // log index up to which all bodies are durable, except those that a leader omitted
}

func loadPayloadProgress(stable raft.StableStore) (payloadProgress, error) {
	b, err := stable.Get(keyPayloadProgress)
	if err != nil && err.Error() != errNotFound {
		return payloadProgress{}, fmt.Errorf("read the progress of the snapshot transfer: %w", err)
	}
	if len(b) != 16 {
		return payloadProgress{}, nil // no transfer has been recorded
	}
	return payloadProgress{term: binary.BigEndian.Uint64(b), received: binary.BigEndian.Uint64(b[8:])}, nil
}

func (p payloadProgress) store(stable raft.StableStore) error {
	b := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, p.term), p.received)
	if err := stable.Set(keyPayloadProgress, b); err != nil {
		return fmt.Errorf("store the progress of the snapshot transfer: %w", err)
	}
	return nil
}
