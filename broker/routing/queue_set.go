package routing

import (
	"slices"
	"sort"

	"github.com/warrenmq/warren/broker/queue"
)

// maxBlock is the maximum number of IDs in a block of a queueSet.
const maxBlock = 512

// queueSet is a sorted set of queues. It consists of nonempty blocks, so that a change moves few IDs even in a set of a million.
type queueSet [][]queue.ID

// find returns the position at which id is or belongs. The set must not be empty.
func (s queueSet) find(id queue.ID) (block, i int, found bool) {
	block = sort.Search(len(s)-1, func(b int) bool { return s[b+1][0] > id })
	i, found = slices.BinarySearch(s[block], id)
	return block, i, found
}

// add inserts id. It returns false if the set already has id.
func (s *queueSet) add(id queue.ID) bool {
	if len(*s) == 0 {
		*s = queueSet{{id}}
		return true
	}
	b, i, found := s.find(id)
	if found {
		return false
	}
	block := slices.Insert((*s)[b], i, id)
	(*s)[b] = block
	if len(block) > maxBlock {
		*s = slices.Replace(*s, b, b+1, slices.Clone(block[:maxBlock/2]), slices.Clone(block[maxBlock/2:]))
	}
	return true
}

func (s *queueSet) remove(id queue.ID) {
	if len(*s) == 0 {
		return
	}
	b, i, found := s.find(id)
	if !found {
		return
	}
	switch block := slices.Delete((*s)[b], i, i+1); {
	case len(block) == 0:
		*s = slices.Delete(*s, b, b+1)
	case len(block) < cap(block)/4:
		(*s)[b] = slices.Clone(block)
	default:
		(*s)[b] = block
	}
}

func (s queueSet) len() (n int) {
	for _, block := range s {
		n += len(block)
	}
	return n
}
