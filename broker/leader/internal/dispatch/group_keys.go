package dispatch

import (
	"container/heap"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
)

// keyID identifies a message group. It is a hash of the key, so a long key costs no extra memory. Colliding keys are treated as one group,
// so their messages still stay in order. A message without a key is a group of its own.
type keyID = uint64

// keyless is the bit that marks the keyID of a message without a key. The other bits hold the message's sequence number.
const keyless keyID = 1 << 63

// keyState is one message group. It exists only while one of its messages is held by a consumer or parked (waiting for delivery).
type keyState struct {
	id     keyID
	parked seqs.Set // scanned messages that no consumer holds; only the first may be delivered

	// held counts the delivered messages whose outcome is not yet committed, and owner is the consumer that has them, if any. Several
	// consumers can have them if they were delivered before groups were enabled. owner is then nil, and the key is blocked until held is 0.
	held     int
	owner    *keyOwner
	since    time.Time // when the owner got the key
	yielding bool      // deliveries to the owner are paused, so that another consumer can take the key

	heap  *keyHeap    // the heap that contains this key; nil if the key is not deliverable now
	index int         // the position in heap
	order tracker.Key // delivery position of the first waiting message; assumes top priority until the real one is looked up
}

// keyOwner tracks the keys that one subscription owns.
type keyOwner struct {
	consumer *Consumer // set by grouped.taker; nil once the consumer is removed
	keys     int
	yielding int     // number of owned keys paused for handover to another consumer
	ready    keyHeap // owned keys with parked messages
	served   uint64  // value of keyTable.deliveries at the owner's last delivery
	standing standing
}

// keyTable records which consumer owns each message group, and which of its messages wait for delivery. It does not access the log.
type keyTable struct {
	keys    map[keyID]*keyState
	held    map[uint64]*keyState // by sequence number
	awaited map[uint64]keyID     // blocked keys, by sequence number of the blocking message (such as a delayed retry)
	free    keyHeap              // keys with parked messages and no owner
	spare   []*keyState          // for reuse
	takers  takers

	busy, busyKeyless  int // number of keys with unacknowledged messages, and how many of those stand for a message without a key
	parked             int // the number of parked messages
	deliveries         uint64
	keysPeak, heldPeak int
}

// spareKeys is how many unused keyStates a queue keeps.
const spareKeys = 1024

func newKeyTable() keyTable {
	return keyTable{keys: make(map[keyID]*keyState), held: make(map[uint64]*keyState), awaited: make(map[uint64]keyID), takers: newTakers()}
}

// state returns a key's state, creating it if needed. The caller must then call park or hold with it, or an unused state leaks.
func (t *keyTable) state(id keyID) *keyState {
	k := t.keys[id]
	if k != nil {
		return k
	}
	if n := len(t.spare); n > 0 {
		k, t.spare = t.spare[n-1], t.spare[:n-1]
	} else {
		k = new(keyState)
	}
	k.id, t.keys[id] = id, k
	t.keysPeak = max(t.keysPeak, len(t.keys))
	return k
}

// park adds message seq to the messages waiting under key k.
func (t *keyTable) park(k *keyState, seq uint64) {
	if !k.parked.Add(seq) {
		return
	}
	t.parked++
	if k.parked.First() == seq {
		t.place(k)
	}
}

// unpark removes seq from the messages waiting under key k, if present. If k is then unused, it is removed from the table.
func (t *keyTable) unpark(k *keyState, seq uint64) {
	if k.parked.Remove(seq) {
		t.parked--
	}
	t.place(k)
}

// hold records that message seq was delivered to owner o.
func (t *keyTable) hold(k *keyState, seq uint64, o *keyOwner, now time.Time) {
	switch {
	case k.held == 0:
		k.owner, k.since = o, now
		o.keys++
		t.countBusy(k, 1)
	case k.owner != o:
		t.disown(k)
	}
	k.held++
	t.held[seq] = k
	t.heldPeak = max(t.heldPeak, len(t.held))
	t.deliveries++
	o.served = t.deliveries
	t.takers.changed(o)
	t.unpark(k, seq)
}

// release records that message seq has left the queue or is ready again. The message then no longer blocks its key.
func (t *keyTable) release(seq uint64) {
	if k := t.held[seq]; k != nil {
		delete(t.held, seq)
		t.held = seqs.Shrink(t.held, &t.heldPeak)
		k.held--
		if k.held == 0 {
			t.disown(k)
			t.countBusy(k, -1)
			t.place(k)
		}
	}
	if id, ok := t.awaited[seq]; ok {
		delete(t.awaited, seq)
		if k := t.keys[id]; k != nil {
			t.place(k)
		}
	}
}

// await blocks key k until its first waiting message, seq, becomes ready or leaves the queue.
func (t *keyTable) await(k *keyState, seq uint64) {
	t.awaited[seq] = k.id
	t.unlist(k)
}

// unparkAll forgets all parked messages.
func (t *keyTable) unparkAll() {
	t.parked = 0
	clear(t.awaited)
	for _, k := range t.keys {
		k.parked = seqs.Set{}
		t.place(k)
	}
}

// place puts a deliverable key in its owner's heap, or in the heap of unowned keys. It removes an unused key from the table.
func (t *keyTable) place(k *keyState) {
	t.unlist(k)
	switch {
	case k.parked.Empty():
		if k.held == 0 {
			t.forget(k)
		}
		return
	case k.held == 0:
		k.heap = &t.free
	case k.owner != nil && !k.yielding:
		k.heap = &k.owner.ready
	default:
		return
	}
	k.order = tracker.Key(k.parked.First())
	heap.Push(k.heap, k)
}

func (t *keyTable) forget(k *keyState) {
	delete(t.keys, k.id)
	t.keys = seqs.Shrink(t.keys, &t.keysPeak)
	if len(t.spare) < spareKeys {
		t.spare = append(t.spare, k)
	}
}

func (t *keyTable) countBusy(k *keyState, n int) {
	t.busy += n
	if k.id&keyless != 0 {
		t.busyKeyless += n
	}
}

// yield pauses the deliveries of key k to its owner, so that another consumer can take over the key.
func (t *keyTable) yield(k *keyState) {
	k.yielding = true
	k.owner.yielding++
	t.unlist(k)
}

func (t *keyTable) disown(k *keyState) {
	if k.owner == nil {
		return
	}
	t.takers.changed(k.owner)
	k.owner.keys--
	if k.yielding {
		k.owner.yielding--
	}
	k.owner, k.yielding = nil, false
}

// reorder corrects the delivery position of a deliverable key.
func (t *keyTable) reorder(k *keyState, order tracker.Key) {
	t.takers.changed(k.owner)
	k.order = order
	heap.Fix(k.heap, k.index)
}

func (t *keyTable) unlist(k *keyState) {
	t.takers.changed(k.owner)
	if k.heap != nil {
		heap.Remove(k.heap, k.index)
		k.heap = nil
	}
}

// keyHeap orders keys by the delivery position of their first waiting message. It implements heap.Interface.
type keyHeap []*keyState

func (h keyHeap) Len() int           { return len(h) }
func (h keyHeap) Less(i, j int) bool { return h[i].order < h[j].order }

func (h keyHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *keyHeap) Push(x any) {
	k := x.(*keyState)
	k.index = len(*h)
	*h = append(*h, k)
}

func (h *keyHeap) Pop() any {
	last := len(*h) - 1
	k := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return k
}
