package log

import "sync"

const (
	// followGap is the largest step between entry indexes that counts as the same consumer moving on.
	followGap = 64
	// aheadGap is the largest step after which the log still reads ahead. Larger steps mean that most entries are for other queues.
	aheadGap = 4
	// aheadFactor is the number of bytes that may be read for each byte that was consumed since the previous read.
	aheadFactor = 3
	// minCredit is the least that a consumed entry counts for. A system call costs about as much as copying that many bytes.
	minCredit = 2 << 10
)

// readPlan says how much to read on a cache miss.
type readPlan struct {
	window     int // size of the first read; above firstRead, the following entries in the window are cached too
	wholeBytes int // a larger entry is read in parts, if it has block checksums
}

// consumers decides how far to read ahead for the readers of a group's messages. A reader earns read-ahead by using most of the entries
// that it passes. One that needs only a small part of each entry, or one of many that take turns, earns none.
type consumers struct {
	mu     sync.Mutex
	slots  [readersMax]consumer
	oldest int
}

// consumer is a position in the log from which messages are being read.
type consumer struct {
	index      uint64
	size, used int  // of the entry at index
	credit     int  // bytes consumed in earlier entries since the last cache miss
	adjacent   bool // the previous entry was at most aheadGap before index
}

// Consumed records that a caller of OpenPayload has used some bytes of an entry of the given size.
func (g *Group) Consumed(index uint64, used, size int) {
	g.consumers.mu.Lock()
	defer g.consumers.mu.Unlock()
	c := g.consumers.atLocked(index)
	c.size, c.used = size, min(c.used+used, size)
}

// plan spends the credit of the reader that has reached index.
func (cs *consumers) plan(index uint64, maxWindow int) readPlan {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	c := cs.atLocked(index)
	plan := readPlan{window: probeBytes, wholeBytes: aheadFactor * c.credit}
	if c.adjacent {
		plan.window = max(probeBytes, min(plan.wholeBytes, maxWindow))
	}
	c.credit = 0
	return plan
}

// atLocked returns the consumer at index. If there is none, it moves the nearest one before index there, or else replaces the oldest.
func (cs *consumers) atLocked(index uint64) *consumer {
	var nearest *consumer
	for i := range cs.slots {
		c := &cs.slots[i]
		if c.index == index {
			return c
		}
		if c.index != 0 && c.index < index && index-c.index <= followGap && (nearest == nil || c.index > nearest.index) {
			nearest = c
		}
	}
	if nearest == nil {
		c := &cs.slots[cs.oldest]
		*c, cs.oldest = consumer{index: index}, (cs.oldest+1)%readersMax
		return c
	}
	next := consumer{index: index, adjacent: index-nearest.index <= aheadGap}
	if nearest.usedMost() {
		next.credit = min(nearest.credit+max(nearest.size, minCredit), readMax)
	}
	*nearest = next
	return nearest
}

// usedMost reports whether reading only parts of the entry would have saved little.
func (c *consumer) usedMost() bool {
	return c.used > 0 && (c.size < partialBytes || c.used >= c.size/3*2)
}
