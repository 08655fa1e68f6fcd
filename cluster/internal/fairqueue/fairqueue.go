// Package fairqueue orders waiters by weighted fair queuing. Each key gets about the same number of bytes, and a small request with an idle key
// goes first. The waiters of one key keep their order.
package fairqueue

import (
	"slices"

	"github.com/warrenmq/warren/internal/xmaps"
)

// Queue is a list of waiters. The zero value is empty.
type Queue[K, W comparable] struct {
	turns  []turn[K, W] // by due
	last   map[K]int64  // the due of each key's latest waiter
	served int64        // the bytes that a key would have got if it had always been waiting
}

type turn[K, W comparable] struct {
	key        K
	waiter     W
	bytes, due int64
}

// Add inserts a waiter for the given number of bytes, which must be positive.
func (q *Queue[K, W]) Add(key K, w W, bytes int) {
	t := turn[K, W]{key, w, int64(bytes), max(q.served, q.last[key]) + int64(bytes)}
	xmaps.Put(&q.last, key, t.due)
	i := len(q.turns)
	for i > 0 && q.turns[i-1].due > t.due {
		i--
	}
	q.turns = slices.Insert(q.turns, i, t)
}

// Any reports whether f returns true for a waiter.
func (q *Queue[K, W]) Any(f func(W) bool) bool {
	return slices.ContainsFunc(q.turns, func(t turn[K, W]) bool { return f(t.waiter) })
}

// Remove visits the waiters in order, and removes those for which leaves returns true. They count as served.
func (q *Queue[K, W]) Remove(leaves func(W) bool) {
	q.turns = slices.DeleteFunc(q.turns, func(t turn[K, W]) bool { return q.serve(t, leaves) })
}

// RemoveLeading is like Remove, but stops at the first waiter that stays. Its cost does not depend on the later waiters.
func (q *Queue[K, W]) RemoveLeading(leaves func(W) bool) {
	for len(q.turns) > 0 && q.serve(q.turns[0], leaves) {
		q.turns[0], q.turns = turn[K, W]{}, q.turns[1:]
	}
}

func (q *Queue[K, W]) serve(t turn[K, W], leaves func(W) bool) bool {
	if !leaves(t.waiter) {
		return false
	}
	q.served = max(q.served+t.bytes/int64(max(len(q.last), 1)), t.due-t.bytes)
	if q.last[t.key] == t.due {
		delete(q.last, t.key)
	}
	return true
}

// KeepFirst puts later waiters behind the one that is first now.
func (q *Queue[K, W]) KeepFirst() {
	if len(q.turns) > 0 {
		q.served = max(q.served, q.turns[0].due)
	}
}
