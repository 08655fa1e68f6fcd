package leader

import (
	"hash/maphash"
	"time"

	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
)

// grouping is the state of a queue with message groups. None of it is replicated: a new leader rebuilds the owners
// from the messages that the edges resume, and scans the rest again.
//
// Every message up to cursor is held, parked under its key, or leaving the queue. A key's next delivery is always its
// lowest parked message, and goes to the key's owner if there is one. A consumer owns a key until the outcomes of
// all its deliveries are committed. If it lost the key earlier, a failover could lose its acknowledgement and bring
// that message back after another consumer has processed a later one.
type grouping struct {
	keyTable
	source  queue.GroupKey
	seed    maphash.Seed
	scratch []byte
	probe   *probe

	cursor   uint64
	horizon  uint64 // with priorities: how far to scan before choosing a message
	dropping int    // expired and dropped messages that are not committed yet; see sub.afterCommit
	starving bool   // the last pass left a consumer with credit and nothing to get

	// of the current pass
	budget scanBudget
	now    time.Time
	takers []*sub // the consumers that have credit
	share  int    // the average number of keys per consumer
}

// newGrouping returns nil for a queue without groups.
func newGrouping(log Log, q *queueRuntime) *grouping {
	if !q.settings.GroupKey.Valid() || q.stream {
		return nil
	}
	return &grouping{keyTable: newKeyTable(), source: q.settings.GroupKey, seed: maphash.MakeSeed(), probe: newProbe(log, q.id)}
}

// regroup turns groups on or off, or changes their key, while consumers may hold messages.
func (e *Engine) regroup(q *queueRuntime) {
	q.groups = newGrouping(e.cfg.Log, q)
	if q.groups == nil {
		return
	}
	e.noteLeaving()
	for _, h := range q.unacked {
		h.s.owner = nil // also of subscriptions that wait to be resumed
	}
	for _, s := range q.subs {
		s.owner = nil
	}
	for _, it := range e.live(q, q.unackedRanges()) {
		if s := q.unacked[it.Seq].s; s != q.aside {
			if id, ok := e.readKey(q, &it); ok {
				q.groups.hold(q.groups.state(id), it.Seq, s.keyOwner(), time.Now())
			}
		}
	}
}

func (s *sub) keyOwner() *keyOwner {
	if s.owner == nil {
		s.owner = new(keyOwner)
	}
	return s.owner
}

func (g *grouping) keyOf(seq uint64, m *queue.Message) keyID {
	name := message.AppendGroupKey(g.scratch[:0], g.source, m)
	if len(name) == 0 {
		return keyless | seq
	}
	if cap(name) <= 1024 {
		g.scratch = name
	}
	return maphash.Bytes(g.seed, name) &^ keyless
}

// readKey reads a message to find its key.
func (e *Engine) readKey(q *queueRuntime, it *queue.Item) (keyID, bool) {
	var m queue.Message
	if !e.load(q, it, &m) {
		return 0, false
	}
	return q.groups.keyOf(it.Seq, &m), true
}

// claimKey gives s the key of a message that it resumes. It returns false if s comes after the takeover has ended
// and another consumer has the key by now. The message then stays ready, and is redelivered in its turn.
func (e *Engine) claimKey(q *queueRuntime, s *sub, it *queue.Item) bool {
	id, ok := e.readKey(q, it)
	if !ok {
		return false
	}
	k := q.groups.state(id)
	if e.serving && k.held > 0 && k.owner != s.keyOwner() {
		return false
	}
	q.groups.hold(k, it.Seq, s.keyOwner(), time.Now())
	return true
}

// requeue parks a held message again. From now on it blocks the later messages of its key.
func (g *grouping) requeue(seq uint64) {
	if k := g.held[seq]; k != nil && seq <= g.cursor { // otherwise the scan will reach it
		g.park(k, seq)
	}
}

// discard removes a ready message that expires or is dropped. Its key does not wait for the commit, because the
// first message of a key may always be leaving while the queue is at its limit.
func (e *Engine) discard(q *queueRuntime, f fate, it queue.Item) {
	g := q.groups
	if f == expired || f == dropped {
		g.dropping++
	}
	if it.Seq > g.cursor || g.parked == 0 {
		return
	}
	if id, ok := e.readKey(q, &it); ok && g.keys[id] != nil {
		g.unpark(g.keys[id], it.Seq)
	}
}

// releaseKeys releases the messages of a committed settlement.
func (e *Engine) releaseKeys(q *queueRuntime, s *settling) {
	g := q.groups
	if s.fate == expired || s.fate == dropped {
		g.dropping = max(g.dropping-s.count, 0) // some may be older than g
	}
	for _, r := range s.ranges {
		for seq := r.First; seq <= r.Last; seq++ {
			g.release(seq)
		}
	}
	if g.parked > 0 {
		e.schedule(q)
	}
}

// left releases the key of a message that its consumer no longer holds, if no settlement of this engine will.
func (q *queueRuntime) left(seq uint64) {
	if q.groups != nil {
		q.groups.release(seq)
	}
}

// purged forgets the parked messages after a purge. The few that were published since are scanned again.
func (g *grouping) purged() {
	g.unparkAll()
	g.cursor, g.horizon = 0, 0
}

// GroupStats are the statistics of a queue with message groups.
type GroupStats struct {
	GroupKey  queue.GroupKey // "" if the queue has no groups
	KeysOwned uint64         // keys of which a consumer holds messages
	// KeyWaiting counts the ready messages that were passed over because their key was busy. The leader looks ahead
	// only while a consumer has credit, so there may be more.
	KeyWaiting uint64
}

func (g *grouping) count(s *GroupStats, ready uint64) {
	s.KeysOwned, s.KeyWaiting = uint64(g.busy-g.busyKeyless), min(uint64(g.parked-len(g.free)), ready)
}
