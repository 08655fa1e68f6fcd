package httpserver

import (
	"container/heap"
	"container/list"
	"net/netip"
)

// idleConns keeps the idle connections in eviction order. No operation scans the connections, because a client in the accept queue waits
// for one eviction per client ahead of it.
type idleConns struct {
	byAddr  map[netip.Addr]*source
	sources sourceHeap
	clock   uint64 // logical clock; ticks each time a connection becomes idle
}

// source holds the idle connections of one address. It is never empty.
type source struct {
	conns list.List // of *conn, the longest idle first
	index int       // position in the sourceHeap
}

func (s *source) oldest() *conn { return s.conns.Front().Value.(*conn) }

// add marks c as idle. It does nothing if c is idle already.
func (i *idleConns) add(c *conn) {
	if c.idle != nil {
		return
	}
	i.clock++
	c.idleSince = i.clock
	if s, ok := i.byAddr[c.from]; ok {
		c.idle = s.conns.PushBack(c)
		heap.Fix(&i.sources, s.index)
		return
	}
	s := new(source)
	c.idle = s.conns.PushBack(c)
	i.byAddr[c.from] = s
	heap.Push(&i.sources, s)
}

// remove does nothing if c is not idle.
func (i *idleConns) remove(c *conn) {
	if c.idle == nil {
		return
	}
	s := i.byAddr[c.from]
	if s.conns.Len() == 1 {
		heap.Remove(&i.sources, s.index)
		delete(i.byAddr, c.from)
	} else {
		s.conns.Remove(c.idle)
		heap.Fix(&i.sources, s.index)
	}
	c.idle = nil
}

// next returns the longest-idle connection of the address with the most idle connections, or nil if no connection is idle.
func (i *idleConns) next() *conn {
	if len(i.sources) == 0 {
		return nil
	}
	return i.sources[0].oldest()
}

// sourceHeap implements heap.Interface. Its first element is the next source to lose a connection.
type sourceHeap []*source

func (h sourceHeap) Len() int { return len(h) }

func (h sourceHeap) Less(i, j int) bool {
	if a, b := h[i].conns.Len(), h[j].conns.Len(); a != b {
		return a > b
	}
	return h[i].oldest().idleSince < h[j].oldest().idleSince
}

func (h sourceHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *sourceHeap) Push(x any) {
	s := x.(*source)
	s.index = len(*h)
	*h = append(*h, s)
}

func (h *sourceHeap) Pop() any {
	last := len(*h) - 1
	s := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return s
}
