package routing

import (
	"strings"

	"github.com/warrenmq/warren/broker/topology"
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

// node is a trie node, which represents a pattern prefix.
type node struct {
	words map[string]*node
	star  *node
	hash  *node // the child for #; after normalization, that child has no wildcard children
	leaf  targets
	slot  int // for a # node, its index in topicScratch.marks
}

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
	n := &t.root
	for _, word := range normalize(b.RoutingKey) {
		next := n.child(word)
		if next == nil {
			next = t.grow(n, word)
		}
		n = next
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
		t.prune(path[i-1], words[i-1])
	}
}

func (n *node) child(word string) *node {
	switch word {
	case "*":
		return n.star
	case "#":
		return n.hash
	default:
		return n.words[word]
	}
}

func (n *node) useless() bool {
	return n.leaf.empty() && len(n.words) == 0 && n.star == nil && n.hash == nil
}

func (t *topic) grow(n *node, word string) *node {
	next := &node{}
	switch word {
	case "*":
		n.star = next
	case "#":
		n.hash = next
		if last := len(t.free) - 1; last >= 0 {
			next.slot, t.free = t.free[last], t.free[:last]
		} else {
			next.slot = t.slots
			t.slots++
		}
	default:
		if n.words == nil {
			n.words = make(map[string]*node)
		}
		n.words[word] = next
	}
	return next
}

func (t *topic) prune(n *node, word string) {
	switch word {
	case "*":
		n.star = nil
	case "#":
		t.free = append(t.free, n.hash.slot)
		n.hash = nil
	default:
		delete(n.words, word)
	}
}

// topicScratch holds reusable buffers for a topic match.
type topicScratch struct {
	current, next []*node // reachable nodes before and after the current word, excluding # nodes
	hashes        []*node // reachable # nodes with children; a # node stays reachable for all later words
	marks         []uint32
	stamp         uint32 // ID of the current match; marks[node.slot] is set to it when the match reaches that # node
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
		for _, n := range s.current {
			if c := n.words[word]; c != nil {
				s.enter(c, w)
			}
			if n.star != nil {
				s.enter(n.star, w)
			}
		}
		for _, n := range s.hashes[:before] {
			if c := n.words[word]; c != nil {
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
	h := n.hash
	if h == nil || s.marks[h.slot] == s.stamp {
		return
	}
	s.marks[h.slot] = s.stamp
	w.visit(&h.leaf)
	if len(h.words) > 0 {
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
