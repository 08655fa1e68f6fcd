package routing

import (
	"maps"
	"slices"
)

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
	case b.words == nil:
		b.words = map[string]*node{word: child}
	default:
		b.words[word] = child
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
