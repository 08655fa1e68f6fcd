package routing

import (
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xmaps"
)

// topic routes by patterns of dot-separated words, where * matches one word and # matches any number.
//
// The patterns form a trie. Matching reads the key once, word by word, and tracks the set of reachable nodes. The set
// has no duplicates, so a publish costs at most O(words × nodes) for any patterns.
type topic struct {
	root  node
	slots int   // number of slots allocated; see node.slot
	free  []int // unused slots
}

// maxSharedKey is the longest binding key whose words are stored as substrings. A node can outlive the binding that added it, and a
// substring keeps the whole key in memory.
const maxSharedKey = 255

func newTopic() *topic { return &topic{} }

// normalize splits a pattern into words. It rewrites consecutive wildcards so that the stars come first, followed by at most one #. For
// example, #.*.# becomes *.#.
func normalize(pattern string) []string {
	if pattern == "" {
		return nil
	}
	words := strings.Split(pattern, ".")
	out := words[:0]
	hash := false
	for _, word := range words {
		switch word {
		case "#":
			hash = true
			continue
		case "*":
		default:
			if hash {
				out = append(out, "#")
				hash = false
			}
		}
		out = append(out, word)
	}
	if hash {
		out = append(out, "#")
	}
	return out
}

func (t *topic) add(b *topology.Binding, to target) {
	n, belowHash := &t.root, false
	for _, word := range normalize(b.RoutingKey) {
		next := n.child(word)
		if next == nil {
			if len(b.RoutingKey) > maxSharedKey {
				word = strings.Clone(word)
			}
			next = t.grow(n, word, belowHash)
		}
		n, belowHash = next, belowHash || word == "#"
	}
	n.leaf.add(to)
}

func (t *topic) remove(b *topology.Binding, to target) {
	words := normalize(b.RoutingKey)
	path := make([]*node, 1, len(words)+1)
	path[0] = &t.root
	for i, word := range words {
		n := path[i].child(word)
		if n == nil {
			return
		}
		path = append(path, n)
	}
	path[len(words)].leaf.remove(to)
	for i := len(words); i > 0 && path[i].useless(); i-- {
		t.prune(path[i-1], path[i])
	}
}

func (t *topic) grow(n *node, word string, belowHash bool) *node {
	next := &node{word: word}
	if word == "#" && belowHash {
		next.many = &branches{slot: t.takeSlot()}
	}
	n.setChild(word, next)
	return next
}

func (t *topic) takeSlot() (slot int) {
	if last := len(t.free) - 1; last >= 0 {
		slot, t.free = t.free[last], t.free[:last]
		return slot
	}
	t.slots++
	return t.slots
}

func (t *topic) prune(n, child *node) {
	if slot := child.slot(); slot != 0 {
		t.free = append(t.free, slot)
	}
	n.setChild(child.word, nil)
}

// topicScratch holds reusable buffers for a topic match.
type topicScratch struct {
	current, next []*node // reachable nodes before and after the current word, excluding # nodes
	hashes        []*node // reachable # nodes with children; a # node stays reachable for all later words
	marks         []uint32
	stamp         uint32 // ID of the current match; a # node's mark is set to it when the match reaches that node
}

func (t *topic) match(w *walk) {
	for i := -1; i < len(w.also); i++ {
		t.matchKey(w, w.keyAt(i))
	}
}

func (t *topic) matchKey(w *walk, key string) {
	s := &w.topic
	s.begin(t.slots)
	s.enter(&t.root, w)
	for rest, more := key, key != ""; more; {
		var word string
		word, rest, more = strings.Cut(rest, ".")
		s.current, s.next = s.next, s.current[:0]
		before := len(s.hashes)
		literal := word != "*" && word != "#" // in a routing key, * and # are ordinary words that only a wildcard matches
		for _, n := range s.current {
			if c := n.child(word); c != nil && literal {
				s.enter(c, w)
			}
			if c := n.child("*"); c != nil {
				s.enter(c, w)
			}
		}
		for _, n := range s.hashes[:before] {
			if c := n.child(word); c != nil && literal {
				s.enter(c, w)
			}
		}
		if len(s.next) == 0 && len(s.hashes) == 0 {
			break // nothing can match any more
		}
	}
	for _, n := range s.next {
		w.visit(&n.leaf)
	}
}

// enter marks n as reachable, and its # child too, since # can match zero words. A # can also match all remaining words, so the child's
// bindings match at once. The child is marked so that it is added only once. n needs no such check, because it has a single parent and is
// therefore entered at most once per word.
func (s *topicScratch) enter(n *node, w *walk) {
	s.next = append(s.next, n)
	h := n.child("#")
	if h == nil {
		return
	}
	if slot := h.slot(); slot != 0 {
		if s.marks[slot-1] == s.stamp {
			return
		}
		s.marks[slot-1] = s.stamp
	}
	w.visit(&h.leaf)
	if h.hasChildren() {
		s.hashes = append(s.hashes, h)
	}
}

func (s *topicScratch) begin(slots int) {
	if len(s.marks) < slots {
		s.marks = make([]uint32, slots+slots/2)
		s.stamp = 0
	}
	s.stamp++
	if s.stamp == 0 { // the stamp wrapped around, so old marks could equal new stamps
		clear(s.marks)
		s.stamp = 1
	}
	s.next, s.hashes = s.next[:0], s.hashes[:0]
}

// node is a node of a topic exchange's trie, and represents a pattern prefix. Most nodes have at most one child, so they need no map.
type node struct {
	word string // the last word of the prefix
	leaf targets
	only *node     // the child, if many is nil
	many *branches // nil unless the node has several children or a slot
}

// branches holds the children of a node.
type branches struct {
	words map[string]*node
	star  *node
	hash  *node // the child for #; after normalization, that child has no wildcard children
	slot  int   // see node.slot
}

// child returns the child for a word of a pattern, or nil.
func (n *node) child(word string) *node {
	switch {
	case n.many == nil && n.only != nil && n.only.word == word:
		return n.only
	case n.many == nil:
		return nil
	case word == "*":
		return n.many.star
	case word == "#":
		return n.many.hash
	default:
		return n.many.words[word]
	}
}

// setChild sets the child for a word of a pattern. A nil child removes it.
func (n *node) setChild(word string, child *node) {
	if n.many == nil {
		if n.only == nil || n.only.word == word {
			n.only = child
			return
		}
		n.many = new(branches)
		n.many.set(n.only.word, n.only)
		n.only = nil
	}
	n.many.set(word, child)
	if child == nil && n.many.slot == 0 && len(n.many.words) <= 1 {
		n.shrink()
	}
}

// shrink frees n.many if a single child remains.
func (n *node) shrink() {
	children := slices.AppendSeq([]*node{n.many.star, n.many.hash}, maps.Values(n.many.words))
	if children = slices.DeleteFunc(children, func(c *node) bool { return c == nil }); len(children) == 1 {
		n.only, n.many = children[0], nil
	}
}

func (b *branches) set(word string, child *node) {
	switch {
	case word == "*":
		b.star = child
	case word == "#":
		b.hash = child
	case child == nil:
		delete(b.words, word)
	default:
		xmaps.Put(&b.words, word, child)
	}
}

// slot returns the node's 1-based index in topicScratch.marks, or 0. Only a # node below another # node has a slot, because a match reaches
// any other # node at most once.
func (n *node) slot() int {
	if n.many == nil {
		return 0
	}
	return n.many.slot
}

func (n *node) hasChildren() bool {
	if b := n.many; b != nil {
		return len(b.words) > 0 || b.star != nil || b.hash != nil
	}
	return n.only != nil
}

func (n *node) useless() bool { return n.leaf.empty() && !n.hasChildren() }
