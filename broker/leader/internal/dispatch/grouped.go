package dispatch

import (
	"hash/maphash"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// grouped serves a queue with message groups. Its state is not replicated. A new leader rebuilds key ownership from the unacknowledged
// deliveries reported by the edges, and rescans the remaining messages.
//
// Every message up to the cursor is held by a consumer, parked (waiting under its key), or leaving the queue. A key's oldest parked message
// is always delivered next. If the key has an owner, the message goes to that owner.
//
// A consumer owns a key until all its settlements for that key are committed. If the key were released sooner, another consumer could
// process the next message, and a failover could then lose the uncommitted ack and redeliver the earlier message out of order.
//
// The owner's next message needs only credit, so a commit delays only a key's move to another consumer. A requeued message is parked again
// at once, so it blocks its own key, and no other, through its commit and any retry delay.
type grouped struct {
	plain
	keyTable
	owners  map[*tracker.Holder]*keyOwner
	source  queue.GroupKey
	seed    maphash.Seed
	scratch []byte

	cursor   uint64
	horizon  uint64    // with priorities, scan up to this sequence number before choosing, since a later message may rank higher
	dropping int       // number of uncommitted expirations and drops; see awaitsCommit
	warned   time.Time // when warnOfRankedKeys last logged
	unkeyed  []uint64  // held messages whose keys could not be read; nothing is delivered meanwhile
	starving bool      // in the last pass, a consumer had credit but no message was available to it

	// These fields are valid during one pass.
	budget scanBudget
	now    time.Time
	share  int // the average number of keys per consumer

	unreadable bool // the last call to g.next stopped at an unreadable message
}

// newGrouped is called when message groups are enabled or the group key changes. Consumers may already hold messages.
func newGrouped(q *Queue) *grouped {
	g := &grouped{
		plain: plain{q}, keyTable: newKeyTable(), owners: make(map[*tracker.Holder]*keyOwner),
		source: q.settings.GroupKey, seed: maphash.MakeSeed(),
	}
	for it := range q.msgs.Delivered() {
		g.unkeyed = append(g.unkeyed, it.Seq)
	}
	g.readHeldKeys()
	for c := range q.consumers.all() {
		g.wake(c)
	}
	return g
}

func (*grouped) traits() Traits {
	return Traits{StrictOrder: true, RefusesFilters: true, outOfOrder: true}
}

// awaitsCommit reports whether deliveries must pause because drops or expirations are uncommitted. A failover could bring those messages
// back, and they would be out of order if later messages with the same key had already been delivered.
func (g *grouped) awaitsCommit() bool { return g.dropping > 0 }

func (g *grouped) caughtUp(c *Consumer) bool { return g.plain.caughtUp(c) && !g.q.scanLag.continues }

func (g *grouped) backlog(*Consumer) uint64 {
	return seqs.Minus(g.q.msgs.Next(), g.cursor+1) + uint64(len(g.free))
}

func (g *grouped) stats(_ *queue.Queue, ready uint64) Stats {
	return Stats{KeysOwned: uint64(g.busy - g.busyKeyless), KeyWaiting: min(uint64(g.parked-len(g.free)), ready)}
}

func (g *grouped) owner(h *tracker.Holder) *keyOwner {
	return xmaps.GetOrNew(&g.owners, h)
}

// taker returns the record of the keys that consumer c owns.
func (g *grouped) taker(c *Consumer) *keyOwner {
	o := g.owner(&c.Holder)
	o.consumer = c
	return o
}

func (g *grouped) wake(c *Consumer) { g.takers.changed(g.taker(c)) }

func (g *grouped) remove(c, successor *Consumer) {
	o := g.owner(&c.Holder)
	delete(g.owners, &c.Holder)
	o.consumer = nil
	if successor != nil {
		if unused := g.owners[&successor.Holder]; unused != nil {
			unused.consumer = nil
			g.takers.changed(unused)
		}
		g.owners[&successor.Holder], o.consumer = o, successor
	}
	g.takers.changed(o)
	g.takers.update() // now, because the heaps compare consumers by their place in the roster, which c is about to leave
}

func (g *grouped) keyOf(seq uint64, m *queue.Message) keyID {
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
func (g *grouped) readKey(it *queue.Item) (keyID, bool) {
	var m queue.Message
	if !g.q.load(it, &m) {
		return 0, false
	}
	return g.keyOf(it.Seq, &m), true
}

// readHeldKeys gives the keys of the messages in g.unkeyed to their consumers, and reports whether that list is empty now.
func (g *grouped) readHeldKeys() bool {
	for q := g.q; len(g.unkeyed) > 0; g.unkeyed = g.unkeyed[1:] {
		it, live := q.env.Store.Lookup(q.id, g.unkeyed[0])
		if !live || !q.msgs.IsUnacked(it.Seq) {
			if live && q.msgs.Ending(it.Seq) { // a key stays with its consumer until the settlement is committed
				return false
			}
			continue
		}
		id, ok := g.readKey(&it)
		if !ok {
			return false
		}
		if g.held[it.Seq] == nil {
			g.hold(g.state(id), it.Seq, g.owner(q.msgs.HolderOf(it.Seq)), time.Now())
		}
	}
	g.unkeyed = nil
	return true
}

// Claiming is called when a reconnecting edge reports that its consumer still holds a message, and gives that consumer the message's key.
// If the takeover has ended and another consumer owns the key, it returns false. The message then stays ready for redelivery.
func (g *grouped) Claiming(by *tracker.Holder, it queue.Item) bool {
	id, ok := g.readKey(&it)
	if !ok {
		g.unkeyed = append(g.unkeyed, it.Seq)
		return true
	}
	k := g.state(id)
	if g.q.host.Serving() && k.held > 0 && k.owner != g.owner(by) {
		return false
	}
	g.hold(k, it.Seq, g.owner(by), time.Now())
	return true
}

// Returning puts a message that is being requeued back in line under its key, so that later messages cannot overtake it.
func (g *grouped) Returning(seq uint64) {
	if k := g.held[seq]; k != nil && seq <= g.cursor { // a message past the cursor is parked when the scan reaches it
		g.park(k, seq)
	}
}

func (g *grouped) Released(seq uint64) { g.release(seq) }

func (g *grouped) Ready(seq uint64, priority uint8) {
	g.Returning(seq)
	g.release(seq)
	if g.q.filters > 0 { // keep filtered consumers' scans current: groups may be disabled again before those consumers are canceled
		filtered{g.plain}.Ready(seq, priority)
	}
}

// Discarding removes an expired or dropped message from its key's waiting list right away, not when the removal commits. A message at the
// front of that list blocks the rest. A queue at its length limit can drop each next message before the previous drop commits, so waiting
// for the commits could block the key forever.
func (g *grouped) Discarding(f control.Fate, it queue.Item) {
	if f == control.Expired || f == control.Dropped {
		g.dropping++
	}
	if it.Seq > g.cursor || g.parked == 0 {
		return
	}
	if id, ok := g.readKey(&it); ok && g.keys[id] != nil {
		g.unpark(g.keys[id], it.Seq)
	}
}

// Committed stops the messages of a committed settlement from blocking their keys.
func (g *grouped) Committed(s *control.Settlement) {
	if s.Fate == control.Expired || s.Fate == control.Dropped {
		g.dropping = max(g.dropping-s.Count, 0) // clamp at 0, because g.dropping omits drops from before groups were enabled
	}
	for seq := range seqs.All(s.Ranges) {
		g.release(seq)
	}
	if g.parked > 0 || len(g.unkeyed) > 0 {
		g.q.host.Schedule()
	}
}

// Purged forgets the parked messages and restarts the scan, which finds any messages published since the purge.
func (g *grouped) Purged() {
	g.unparkAll()
	g.cursor, g.horizon = 0, 0
	g.q.host.Schedule()
}
