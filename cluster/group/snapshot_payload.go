package group

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/peer"
)

// ingestSyncBytes is the number of payload bytes to ingest between syncs. An interrupted transfer resumes from the last sync.
const ingestSyncBytes = 4 << 20

var errSuperseded = errors.New("snapshot transfer was superseded by a newer transfer")

// snapshotPayload sends and receives the message bodies that accompany this group's snapshots. It implements
// peer.Bodies.
type snapshotPayload struct {
	group *Group

	mu       sync.Mutex
	number   int    // identifies the incoming transfer
	term     uint64 // term of the sending leader
	received uint64 // index up to which all bodies have been received; a transfer in another term cannot resume from it
}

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
	g := b.group
	g.holds.begin(serverID, through)
	defer func() { g.holds.end(serverID, err == nil) }()
	w := window{next: have + 1, last: through}
	for w.more() {
		for _, e := range g.fsm.liveIn(&w) {
			if err := b.send(serverID, e, to); err != nil {
				return 0, fmt.Errorf("send snapshot payload for entry %d: %w", e.index, err)
			}
		}
	}
	return g.fsm.settledBy(), nil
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
	return to(e.index, term, queue.Thin(payload, e.ordinals))
}

// readInTurn waits for the turn to send an entry to a peer, and then reads the entry. After an error, the turn has already ended, so that
// a repair does not delay the other groups.
func (b *snapshotPayload) readInTurn(serverID string, index uint64) (term uint64, payload []byte, endTurn func(), err error) {
	endTurn, err = b.awaitTurn(serverID)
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

// turnTransport is a Transport on which the groups take turns to send the entries of their snapshot payloads.
type turnTransport interface {
	AwaitPayloadTurn(serverID string) (endTurn func(), err error)
}

var _ turnTransport = (*peer.Transport)(nil)

func (b *snapshotPayload) awaitTurn(serverID string) (endTurn func(), err error) {
	if transport, ok := b.group.transport.(turnTransport); ok {
		return transport.AwaitPayloadTurn(serverID)
	}
	return func() {}, nil
}

// Receive starts to store the message bodies that accompany a snapshot. An interrupted transfer resumes only within the same term. The old
// leader skipped the messages that it had settled, and a new leader's snapshot may still need their bodies.
func (b *snapshotPayload) Receive(term uint64) peer.BodySink {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.number++
	if term != b.term {
		b.term, b.received = term, 0
	}
	return &payloadSink{payload: b, number: b.number}
}

// payloadSink ingests a snapshot payload into the group's log.
type payloadSink struct {
	payload *snapshotPayload
	number  int
	last    uint64
	pending int // bytes
}

// Have returns the index up to which this replica has all bodies. The bodies come from applied entries or an earlier transfer.
func (s *payloadSink) Have() uint64 {
	s.payload.mu.Lock()
	defer s.payload.mu.Unlock()
	return max(s.payload.received, s.payload.group.fsm.position())
}

func (s *payloadSink) Adopt(index, term uint64, payload []byte) error {
	if err := s.checkCurrent(); err != nil {
		return err
	}
	if index <= s.last {
		return fmt.Errorf("group %d: snapshot payload is out of order: received entry %d after entry %d", s.payload.group.id, index, s.last)
	}
	if err := s.payload.group.entries.Adopt(index, term, payload); err != nil {
		return err
	}
	s.last = index
	s.pending += len(payload)
	if s.pending < ingestSyncBytes {
		return nil
	}
	return s.sync()
}

// checkCurrent fails if a newer transfer has started.
func (s *payloadSink) checkCurrent() error {
	s.payload.mu.Lock()
	defer s.payload.mu.Unlock()
	if s.number != s.payload.number {
		return errSuperseded
	}
	return nil
}

func (s *payloadSink) sync() error {
	if s.pending == 0 {
		return nil
	}
	if err := s.payload.group.entries.SyncAdopted(); err != nil {
		return err
	}
	s.pending = 0
	s.payload.mu.Lock()
	defer s.payload.mu.Unlock()
	if s.number == s.payload.number {
		s.payload.received = max(s.payload.received, s.last)
	}
	return nil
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

// awaitSettlement durably records that bodies may be missing until entry settledBy is applied. It runs before Raft installs the snapshot.
func (g *Group) awaitSettlement(settledBy uint64) error {
	known, err := storedNumber(g.stable, keySettledBy)
	if err != nil {
		return err
	}
	if settledBy > known {
		if err := g.stable.SetUint64(keySettledBy, settledBy); err != nil {
			return err
		}
	}
	g.fsm.awaitSettlement(max(settledBy, known))
	return nil
}

// storedNumber reads an integer from the stable store. A missing key reads as 0.
func storedNumber(stable raft.StableStore, key []byte) (uint64, error) {
	n, err := stable.GetUint64(key)
	if err != nil && err.Error() != errNotFound {
		return 0, err
	}
	return n, nil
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

// needs reports whether an entry has unsettled messages and is not one of the entries that may be missing after a restore.
func (f *fsm) needs(index uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, awaited := slices.BinarySearch(f.awaited.entries, index)
	return !awaited && f.live(index)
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
