package management

import (
	"slices"
	"sort"
)

// blockLength is how many queues the blocks of a rankedList begin with. One is split at twice as
// many, and two neighbours that have no more together become one.
const blockLength = 128

// rankedList has queues in the order of a key, and equals in that of their names. It is cut into
// blocks, so that a queue changes its place without moving all others, and a page is found by their lengths.
type rankedList[K any] struct {
	compare func(a, b K) int
	blocks  [][]keyed[K] // none is empty
	length  int
}

type keyed[K any] struct {
	key K
	queueName
}

// fill makes the list of names, which are in order, and their keys.
func (l *rankedList[K]) fill(names []queueName, keys []K) {
	order := make([]int, len(names))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int {
		if c := l.compare(keys[a], keys[b]); c != 0 {
			return c
		}
		return a - b
	})
	l.blocks, l.length = nil, len(names)
	for some := range slices.Chunk(order, blockLength) {
		block := make([]keyed[K], len(some))
		for i, at := range some {
			block[i] = keyed[K]{keys[at], names[at]}
		}
		l.blocks = append(l.blocks, block)
	}
}

func (l *rankedList[K]) order(a, b keyed[K]) int {
	if c := l.compare(a.key, b.key); c != 0 {
		return c
	}
	return a.queueName.compare(b.queueName)
}

// find says where q is, or belongs, in a list that is not empty.
func (l *rankedList[K]) find(q keyed[K]) (block, at int, found bool) {
	block = sort.Search(len(l.blocks)-1, func(i int) bool { return l.order(l.blocks[i][len(l.blocks[i])-1], q) >= 0 })
	at, found = slices.BinarySearchFunc(l.blocks[block], q, l.order)
	return block, at, found && l.blocks[block][at].id == q.id
}

func (l *rankedList[K]) insert(q keyed[K]) {
	if l.length++; l.length == 1 {
		l.blocks = [][]keyed[K]{{q}}
		return
	}
	i, at, _ := l.find(q)
	block := slices.Insert(l.blocks[i], at, q)
	if l.blocks[i] = block; len(block) >= 2*blockLength {
		l.blocks = slices.Replace(l.blocks, i, i+1, slices.Clone(block[:blockLength]), slices.Clone(block[blockLength:]))
	}
}

// move gives a queue another key, if it is in the list.
func (l *rankedList[K]) move(q queueName, from, to K) {
	if l.length == 0 {
		return
	}
	if i, at, found := l.find(keyed[K]{from, q}); found {
		l.shorten(i, slices.Delete(l.blocks[i], at, at+1))
		l.insert(keyed[K]{to, q})
	}
}

// sweep takes out the queues that are gone.
func (l *rankedList[K]) sweep(gone func(keyed[K]) bool) {
	for i := len(l.blocks) - 1; i >= 0; i-- {
		l.shorten(i, slices.DeleteFunc(l.blocks[i], gone))
	}
}

// shorten replaces a block by what is left of it.
func (l *rankedList[K]) shorten(i int, left []keyed[K]) {
	l.length -= len(l.blocks[i]) - len(left)
	switch l.blocks[i] = left; {
	case len(left) == 0:
		l.blocks = slices.Delete(l.blocks, i, i+1)
	case i+1 < len(l.blocks) && len(left)+len(l.blocks[i+1]) <= blockLength:
		l.blocks = slices.Replace(l.blocks, i, i+2, append(left, l.blocks[i+1]...))
	}
}

func (l *rankedList[K]) len() int { return l.length }

// page is what cut makes of a plain list.
func (l *rankedList[K]) page(p pageJSON, reverse bool) (names []queueName) {
	first, end := p.bounds(l.length)
	if reverse {
		first, end = l.length-end, l.length-first
	}
	for _, block := range l.blocks {
		for i := max(first, 0); i < min(end, len(block)); i++ {
			names = append(names, block[i].queueName)
		}
		first, end = first-len(block), end-len(block)
	}
	if reverse {
		slices.Reverse(names)
	}
	return names
}
