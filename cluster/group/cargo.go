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

// ingestSyncBytes is what is adopted between two syncs; a broken transfer goes on behind
// the last one.
const ingestSyncBytes = 4 << 20

var errSuperseded = errors.New("snapshot transfer was superseded by a newer transfer")

// snapshotPayload is what this group's snapshots carry beside the state. It implements
// peer.Bodies.
type snapshotPayload struct {
	group *Group

	mu       sync.Mutex
	number   int    // of the transfer that is being received
	term     uint64 // of the leader that sends
	received uint64 // by transfers of that term, all up to here
}

// liveEntry is an entry with messages, and which.
type liveEntry struct {
	index    uint64
	ordinals []uint32
}

// Send reads the bodies of what has messages now. What had some when the snapshot
// was taken and has none any more was settled by what follows it in the log: the
// receiver cannot come to lead, nor read a message, before it has applied that. So it is with what
// this replica awaits itself: it may need the receiver to commit what settles that.
func (b *snapshotPayload) Send(serverID string, have, through uint64, to func(index, term uint64, payload []byte) error) (settledBy uint64, err error) {
	g := b.group
	g.holds.begin(serverID, through)
	defer func() { g.holds.end(serverID, err == nil) }()
	w := window{next: have + 1, last: through}
	for w.more() {
		for _, e := range g.fsm.liveIn(&w) {
			if err := b.send(e, to); err != nil {
				return 0, fmt.Errorf("send snapshot payload for entry %d: %w", e.index, err)
			}
		}
	}
	return g.fsm.settledBy(), nil
}

func (b *snapshotPayload) send(e liveEntry, to func(index, term uint64, payload []byte) error) error {
	term, payload, err := b.group.entries.Body(e.index)
	if errors.Is(err, raft.ErrLogNotFound) {
		if b.group.fsm.needs(e.index) {
			return err
		}
		return nil // reclaimed: settled since it was looked up, or by what is yet to be applied
	}
	if err != nil {
		return err
	}
	return to(e.index, term, queue.Thin(payload, e.ordinals))
}

// Receive begins to adopt the bodies of a snapshot. It goes on where the same leader's last one
// ended; another leader may not know yet that what was left out is settled.
func (b *snapshotPayload) Receive(term uint64) peer.BodySink {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.number++
	if term != b.term {
		b.term, b.received = term, 0
	}
	return &payloadSink{payload: b, number: b.number}
}

// payloadSink adopts bodies into the group's log.
type payloadSink struct {
	payload *snapshotPayload
	number  int
	last    uint64
	pending int // bytes
}

// Have is what the state machine has applied: its bodies are all here; and what
// earlier transfers brought.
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
	if s.pending += len(payload); s.pending < ingestSyncBytes {
		return nil
	}
	return s.sync()
}

// checkCurrent tells whether no other transfer has begun since.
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

// Finish makes all durable: the bodies, and what the state may lack.
func (s *payloadSink) Finish(settledBy uint64) error {
	if err := s.checkCurrent(); err != nil {
		return err
	}
	if err := s.sync(); err != nil {
		return err
	}
	return s.payload.group.awaitSettlement(settledBy)
}

// keySettledBy is where a replica keeps up to which entry its state may count
// messages whose bodies were not sent, because they were settled.
var keySettledBy = []byte("SettledBy")

// awaitSettlement notes that durably, before Raft has the snapshot.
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

// storedNumber reads a number, 0 when there is none.
func storedNumber(stable raft.StableStore, key []byte) (uint64, error) {
	n, err := stable.GetUint64(key)
	if err != nil && err.Error() != errNotFound {
		return 0, err
	}
	return n, nil
}

// position is the entry that was applied last.
func (f *fsm) position() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.last
}

// settledBy is the entry up to which all is settled that has no body here.
func (f *fsm) settledBy() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return max(f.last, f.awaited.settledBy)
}

// needs tells whether an entry must have a body here.
func (f *fsm) needs(index uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, awaited := slices.BinarySearch(f.awaited.entries, index)
	return !awaited && f.live(index)
}

// liveIn lists the entries with messages in the next part of a window.
func (f *fsm) liveIn(w *window) (batch []liveEntry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w.visit(f.state, func(index uint64, ordinals []uint32) {
		batch = append(batch, liveEntry{index, append([]uint32{}, ordinals...)})
	})
	return batch
}

// window goes through entries in parts, each of which has so many messages that
// looking at it takes a moment and little memory.
type window struct {
	next, last uint64
	width      uint64
}

const (
	leastWindow  = 64
	windowWeight = 32 << 10 // messages and entries in a part, about
)

func (w *window) more() bool { return w.next <= w.last && w.next > 0 }

// visit calls live for the entries with messages in the next part.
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
