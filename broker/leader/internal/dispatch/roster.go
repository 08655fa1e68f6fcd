package dispatch

import (
	"iter"
	"math"
)

// A role is a subset of the consumers that a roster can search.
type role int

const (
	// taking contains every consumer with credit. A consumer that has lost its credit leaves the role when a search finds it.
	taking role = iota
	// electable contains every active consumer whose edge is connected. Other consumers also leave it when a search finds them.
	electable
	roles
)

// rank is the priority of a consumer that has a role, or unranked.
type rank = int64

const unranked rank = math.MinInt64

// roster holds a queue's consumers, oldest first, and the position of the round robin. Adding, removing and choosing a consumer cost
// O(log n), however many consumers have no credit.
//
// The consumers form a linked list and a treap, which is a search tree that is balanced by random weights. Each node knows the highest
// rank below it, so a search skips the subtrees that have no candidate.
type roster struct {
	root, oldest *Consumer
	served       *Consumer // the round robin continues after this consumer; nil if it continues with the oldest
	len          int
	takers       int    // the number of consumers in the role taking
	unfiltered   int    // the number of takers without a view
	sources      int    // the number of distinct views among the takers, plus 1 if any taker is unfiltered
	added        uint64 // the number of calls of add
}

// rosterNode is a consumer's place in a roster.
type rosterNode struct {
	parent, left, right *Consumer
	prev, next          *Consumer
	serial              uint64 // orders the consumers that have the same age
	own, best           [roles]rank
}

// weight scrambles the serial number with the finalizer of SplitMix64.
func (n *rosterNode) weight() uint64 {
	x := (n.serial ^ n.serial>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// olderThan reports whether c precedes o in their roster.
func (c *Consumer) olderThan(o *Consumer) bool {
	if order := c.Since.Compare(o.Since); order != 0 {
		return order < 0
	}
	return c.serial < o.serial
}

// all yields the consumers, oldest first. The caller may remove the current one.
func (r *roster) all() iter.Seq[*Consumer] {
	return func(yield func(*Consumer) bool) {
		for c := r.oldest; c != nil; {
			next := c.next
			if !yield(c) {
				return
			}
			c = next
		}
	}
}

// add inserts c without any role.
func (r *roster) add(c *Consumer) {
	r.len++
	r.added++
	c.rosterNode = rosterNode{serial: r.added, own: [roles]rank{unranked, unranked}, best: [roles]rank{unranked, unranked}}
	link := &r.root
	for *link != nil {
		c.parent = *link
		if c.olderThan(c.parent) {
			c.next, link = c.parent, &c.parent.left
		} else {
			c.prev, link = c.parent, &c.parent.right
		}
	}
	*link = c
	r.join(c.prev, c)
	r.join(c, c.next)
	for c.parent != nil && c.weight() > c.parent.weight() {
		r.lift(c)
	}
}

func (r *roster) remove(c *Consumer) {
	r.len--
	r.set(c, taking, false)
	r.set(c, electable, false)
	for c.left != nil || c.right != nil {
		child := c.left
		if child == nil || (c.right != nil && c.right.weight() > child.weight()) {
			child = c.right
		}
		r.lift(child)
	}
	*r.linkTo(c) = nil
	r.join(c.prev, c.next)
	if r.served == c {
		r.served = c.prev
	}
	r.advance(r.served)
	c.rosterNode = rosterNode{}
}

// join makes two consumers neighbors in the list. Either may be nil.
func (r *roster) join(prev, next *Consumer) {
	if prev == nil {
		r.oldest = next
	} else {
		prev.next = next
	}
	if next != nil {
		next.prev = prev
	}
}

// linkTo returns the pointer by which the tree holds c.
func (r *roster) linkTo(c *Consumer) **Consumer {
	switch {
	case c.parent == nil:
		return &r.root
	case c.parent.left == c:
		return &c.parent.left
	}
	return &c.parent.right
}

// lift rotates c above its parent.
func (r *roster) lift(c *Consumer) {
	p := c.parent
	*r.linkTo(p), c.parent, p.parent = c, p.parent, c
	var moved *Consumer
	if p.left == c {
		moved = c.right
		p.left, c.right = moved, p
	} else {
		moved = c.left
		p.right, c.left = moved, p
	}
	if moved != nil {
		moved.parent = p
	}
	c.best = p.best
	for in := range roles {
		p.best[in] = p.subtreeRank(in)
	}
}

// bestIn returns the highest rank in the subtree of c, which may be nil.
func bestIn(c *Consumer, in role) rank {
	if c == nil {
		return unranked
	}
	return c.best[in]
}

func (n *rosterNode) subtreeRank(in role) rank {
	return max(n.own[in], bestIn(n.left, in), bestIn(n.right, in))
}

// set gives c a role, or takes it away.
func (r *roster) set(c *Consumer, in role, member bool) {
	if member == (c.own[in] != unranked) {
		return
	}
	change := 1
	if c.own[in] = rank(c.Priority); !member {
		c.own[in], change = unranked, -1
	}
	if in == taking {
		r.countTaker(c, change)
	}
	for ; c != nil && c.best[in] != c.subtreeRank(in); c = c.parent {
		c.best[in] = c.subtreeRank(in)
	}
}

// countTaker records that c has gained the role taking if change is 1, or lost it if change is -1.
func (r *roster) countTaker(c *Consumer, change int) {
	r.takers += change
	ofSource := &r.unfiltered
	if c.view != nil {
		ofSource = &c.view.takers
	}
	r.sources += min(*ofSource+change, 1) - min(*ofSource, 1)
	*ofSource += change
}

// oldestIn returns the oldest consumer with at least the given rank in the subtree of c, or nil.
func oldestIn(c *Consumer, in role, least rank) *Consumer {
	for bestIn(c, in) >= least {
		switch {
		case bestIn(c.left, in) >= least:
			c = c.left
		case c.own[in] >= least:
			return c
		default:
			c = c.right
		}
	}
	return nil
}

// oldestFrom returns the first consumer from c on that has at least the given rank, or nil.
func oldestFrom(c *Consumer, in role, least rank) *Consumer {
	for ; c != nil && c.own[in] < least; c = c.parent {
		if later := oldestIn(c.right, in, least); later != nil {
			return later
		}
		for c.parent != nil && c.parent.right == c {
			c = c.parent
		}
	}
	return c
}

// turn returns the consumer with which the round robin continues.
func (r *roster) turn() *Consumer {
	if r.served == nil {
		return r.oldest
	}
	return r.served.next
}

// advance continues the round robin after c.
func (r *roster) advance(c *Consumer) {
	if r.served = c; c != nil && c.next == nil {
		r.served = nil
	}
}

// pick returns the next consumer with credit, or nil. The highest priority wins, and equal priorities take turns.
func (r *roster) pick() *Consumer { return r.pickFrom(r.turn()) }

// pickFrom is like pick, but lets the round robin start at the given consumer.
func (r *roster) pickFrom(start *Consumer) *Consumer {
	for r.takers > 0 {
		top := r.root.best[taking]
		c := oldestFrom(start, taking, top)
		if c == nil {
			c = oldestIn(r.root, taking, top)
		}
		if c.HasCredit() {
			return c
		}
		r.set(c, taking, false)
	}
	return nil
}

// candidate returns the oldest consumer of the highest priority among those that are active and connected, or nil.
func (r *roster) candidate() *Consumer {
	for bestIn(r.root, electable) != unranked {
		c := oldestIn(r.root, electable, r.root.best[electable])
		if c.Active && c.Attached() {
			return c
		}
		r.set(c, electable, false)
	}
	return nil
}
