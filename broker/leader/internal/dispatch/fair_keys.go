package dispatch

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/broker/leader/internal/seqs"
)

// fairKey is one value of a fair queue's key. It exists only while it has a waiting or unacknowledged message.
type fairKey struct {
	id      uint64      // a hash of the value; values that collide share their turns
	name    []byte      // the start of the value
	waiting seqs.Sparse // see fairOrder
	unacked int

	links [2]struct{ prev, next *fairKey } // by listKind
}

const (
	// maxKeyName limits the bytes of a key's value that are kept for statistics.
	maxKeyName = 128
	// fairKeyBytes estimates the memory of a key without its name and its waiting messages.
	fairKeyBytes = 176
	// maxPassedOver is the number of deliveries that may go to other keys before the key that has waited longest gets one.
	maxPassedOver = 7
)

// listKind selects a key's links. A key with waiting messages is in one list of each kind.
type listKind int

const (
	inBucket listKind = iota
	inTurns
)

// keyList holds keys in the order in which they were added.
type keyList struct{ first, last *fairKey }

// push appends k. It returns false if k is in the list already.
func (l *keyList) push(k *fairKey, kind listKind) bool {
	switch {
	case l.first == k || k.links[kind].prev != nil:
		return false
	case l.last == nil:
		l.first = k
	default:
		l.last.links[kind].next = k
	}
	k.links[kind].prev, l.last = l.last, k
	return true
}

// remove returns false if k is not in the list.
func (l *keyList) remove(k *fairKey, kind listKind) bool {
	at := &k.links[kind]
	switch {
	case at.prev != nil:
		at.prev.links[kind].next = at.next
	case l.first == k:
		l.first = at.next
	default:
		return false
	}
	if at.next == nil {
		l.last = at.prev
	} else {
		at.next.links[kind].prev = at.prev
	}
	at.prev, at.next = nil, nil
	return true
}

// fairKeys decides which key is served next. No operation's cost depends on the number of keys. It does not access the log.
type fairKeys struct {
	byID    map[uint64]*fairKey
	holders map[uint64]*fairKey // the key of each unacknowledged message, by sequence number
	buckets []keyList           // the keys with waiting messages, by their number of unacknowledged ones
	used    seqs.Set            // the indexes of the buckets that have keys
	spare   []*fairKey

	turns      keyList // the keys with waiting messages, the one that has waited longest for a delivery first
	passedOver int     // the deliveries since one went to the first key in turns

	backlogs       map[int]int // the number of keys, by their number of waiting messages; the entry for 0 has no meaning
	largestBacklog int

	waiting, listed    int // the waiting messages, and the keys that have any
	bytes              int // the estimated memory of the keys
	keysPeak, heldPeak int
}

func newFairKeys() fairKeys {
	return fairKeys{byID: make(map[uint64]*fairKey), holders: make(map[uint64]*fairKey), backlogs: make(map[int]int)}
}

// key returns a key, creating it if needed. The caller must then call add or hold with it.
func (t *fairKeys) key(id uint64, name []byte) *fairKey {
	k := t.byID[id]
	if k != nil {
		return k
	}
	if n := len(t.spare); n > 0 {
		k, t.spare = t.spare[n-1], t.spare[:n-1]
	} else {
		k = new(fairKey)
	}
	k.id, k.name, t.byID[id] = id, append(k.name[:0], name[:min(len(name), maxKeyName)]...), k
	t.keysPeak = max(t.keysPeak, len(t.byID))
	t.bytes += fairKeyBytes + len(k.name)
	return k
}

// next returns the key whose turn it is, or nil if no message waits.
func (t *fairKeys) next() *fairKey {
	if t.used.Empty() || t.passedOver >= maxPassedOver {
		return t.turns.first
	}
	return t.buckets[t.used.First()].first
}

// served ends k's turn. The caller must then call remove for the delivered message, which puts k at the end of both lists.
func (t *fairKeys) served(k *fairKey) {
	if t.passedOver++; k == t.turns.first {
		t.passedOver = 0
	}
	t.turns.remove(k, inTurns)
	t.unlist(k)
}

// add makes a message wait under k.
func (t *fairKeys) add(k *fairKey, order uint64) {
	t.bytes -= k.waiting.Bytes()
	if k.waiting.Add(order) {
		t.count(k, 1)
	}
	t.bytes += k.waiting.Bytes()
	t.review(k)
}

// remove undoes add. The message need not be waiting.
func (t *fairKeys) remove(k *fairKey, order uint64) {
	t.bytes -= k.waiting.Bytes()
	if k.waiting.Remove(order) {
		t.count(k, -1)
	}
	t.bytes += k.waiting.Bytes()
	t.review(k)
}

// count records that k has gained or lost one waiting message.
func (t *fairKeys) count(k *fairKey, change int) {
	now := k.waiting.Len()
	if t.backlogs[now-change]--; t.backlogs[now-change] <= 0 {
		delete(t.backlogs, now-change)
	}
	if t.backlogs[now]++; now > t.largestBacklog || t.backlogs[t.largestBacklog] == 0 {
		t.largestBacklog = now
	}
	t.waiting += change
}

// hold counts a message of k as unacknowledged. The caller must then call remove for it.
func (t *fairKeys) hold(k *fairKey, seq uint64) {
	t.unlist(k)
	k.unacked++
	t.holders[seq] = k
	t.heldPeak = max(t.heldPeak, len(t.holders))
}

// release undoes hold, if the message is held.
func (t *fairKeys) release(seq uint64) {
	k := t.holders[seq]
	if k == nil {
		return
	}
	delete(t.holders, seq)
	t.holders = seqs.Shrink(t.holders, &t.heldPeak)
	t.unlist(k)
	k.unacked--
	t.review(k)
	if len(t.holders) == 0 && len(t.buckets) > spareKeys { // every key is in the first bucket now
		t.buckets = slices.Clone(t.buckets[:1])
	}
}

// clear forgets all waiting messages.
func (t *fairKeys) clear() {
	for _, k := range t.byID {
		t.bytes -= k.waiting.Bytes()
		k.waiting = seqs.Sparse{}
		t.review(k)
	}
	t.waiting, t.largestBacklog, t.backlogs = 0, 0, make(map[int]int)
}

// review puts a key with waiting messages at the end of each list that lacks it. It forgets an unused key.
func (t *fairKeys) review(k *fairKey) {
	if !k.waiting.Empty() {
		t.turns.push(k, inTurns)
		t.list(k)
		return
	}
	t.turns.remove(k, inTurns)
	if t.unlist(k); k.unacked > 0 {
		return
	}
	delete(t.byID, k.id)
	t.byID = seqs.Shrink(t.byID, &t.keysPeak)
	t.bytes -= fairKeyBytes + len(k.name)
	if len(t.spare) < spareKeys {
		t.spare = append(t.spare, k)
	}
}

func (t *fairKeys) list(k *fairKey) {
	for len(t.buckets) <= k.unacked {
		t.buckets = append(t.buckets, keyList{})
	}
	if b := &t.buckets[k.unacked]; b.push(k, inBucket) {
		if t.listed++; b.first == k {
			t.used.Add(uint64(k.unacked))
		}
	}
}

func (t *fairKeys) unlist(k *fairKey) {
	if k.unacked < len(t.buckets) && t.buckets[k.unacked].remove(k, inBucket) {
		if t.listed--; t.buckets[k.unacked].first == nil {
			t.used.Remove(uint64(k.unacked))
		}
	}
}

// KeyBacklog counts the messages of one key of a fair queue. Key is "" for the messages without a key, and is cut off after 128 bytes.
type KeyBacklog struct {
	Key            string
	Ready, Unacked uint64
}

// largest returns up to n keys with the most waiting messages, the largest first.
func (t *fairKeys) largest(n int) (list []KeyBacklog) {
	larger := func(a, b *fairKey) int {
		return cmp.Or(cmp.Compare(b.waiting.Len(), a.waiting.Len()), cmp.Compare(b.unacked, a.unacked), slices.Compare(a.name, b.name))
	}
	top := make([]*fairKey, 0, n+1)
	for _, k := range t.byID {
		if len(top) < n || larger(k, top[n-1]) < 0 {
			at, _ := slices.BinarySearchFunc(top, k, larger)
			top = slices.Insert(top, at, k)
			top = top[:min(len(top), n)]
		}
	}
	for _, k := range top {
		list = append(list, KeyBacklog{Key: string(k.name), Ready: uint64(k.waiting.Len()), Unacked: uint64(k.unacked)})
	}
	return list
}
