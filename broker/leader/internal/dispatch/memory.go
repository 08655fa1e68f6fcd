package dispatch

import "github.com/warrenmq/warren/broker/queue"

// MemoryState says whether a consumer's next delivery waits for a memory reservation.
type MemoryState uint8

const (
	// MemoryReady means that the consumer is not waiting.
	MemoryReady MemoryState = iota
	// MemoryRequested means that the consumer's edge has not responded yet. The consumer keeps its turn and the queue
	// waits, so that reservations do not change which consumer gets a message.
	MemoryRequested
	// MemoryShort means that there is no memory now. The consumer is skipped, like a consumer without credit.
	MemoryShort
)

// LargeBytes is the estimated message size above which memory is reserved before the message is read.
const LargeBytes = 64 << 10

// runEstimate caches the result of queue.Queue.RunAt for one log entry.
type runEstimate struct {
	index                  uint64
	messages, averageBytes int
}

func (q *Queue) runOf(it *queue.Item) *runEstimate {
	if r := &q.run; r.index != it.Ref.Index || r.averageBytes > LargeBytes {
		r.index = it.Ref.Index
		r.messages, r.averageBytes = q.env.Store.RunAt(q.id, it.Seq)
	}
	return &q.run
}

// mayRead reports whether a message may be read from the log for c. It uses an estimated size, so the caller must call admit after the
// read.
func (q *Queue) mayRead(c *Consumer, it *queue.Item) bool {
	size := q.runOf(it).averageBytes
	if c.memory == MemoryReady && (size <= LargeBytes || c.filters()) { // a filter may reject the message, so read it before reserving memory
		return true
	}
	return q.hasMemory(c, it.Seq, int64(size))
}

// admit reports whether there is memory to deliver m to c. If not, another pass runs when its MemoryState changes.
func (q *Queue) admit(c *Consumer, it *queue.Item, m *queue.Message) bool {
	if !q.hasMemory(c, it.Seq, Cost(m)) {
		return false
	}
	if m.Pins(storedSize(m)) {
		q.unpin(c, it, m)
	}
	return true
}

func (q *Queue) hasMemory(c *Consumer, seq uint64, cost int64) bool {
	admitted := c.Sink.Admit(seq, cost)
	if !admitted && c.Position() == 0 { // consumers with their own position (stream consumers, browsers) never make the queue wait
		q.awaitsEdge = true
		q.stallBriefly()
	}
	return admitted
}

// AwaitsEdge reports whether the last pass stopped at a consumer that is in the state MemoryRequested.
func (q *Queue) AwaitsEdge() bool { return q.awaitsEdge }

// unpin copies m out of its log entry, so that a stalled consumer does not keep a large entry in memory for each small message. It skips
// the copy if c is expected to receive about half of the entry or more.
func (q *Queue) unpin(c *Consumer, it *queue.Item, m *queue.Message) {
	share := 1
	if c.Active && !c.filters() {
		share = q.runOf(it).messages
		if c.Position() == 0 {
			share /= q.consumers.len
		}
	}
	if !m.Pins(min(share*storedSize(m), maxSharedBytes)) {
		return
	}
	if size := m.PayloadSize(); len(c.space) < size && c.Active && !c.filters() && !c.Browse {
		c.space = make([]byte, size*max(1, min(1+q.expectedAfter(c, int(Cost(m))), copyBlockBytes/size)))
	}
	c.space = m.Detach(c.space)
}

const (
	// maxSharedBytes caps the estimate of one consumer's share of a log entry. It is the size of a full publish batch.
	maxSharedBytes = 256 << 10
	// copyBlockBytes limits the allocation that several copied messages share.
	copyBlockBytes = 32 << 10
)

// storedSize estimates how many bytes of its log entry m occupies.
func storedSize(m *queue.Message) int { return int(Cost(m)) + len(m.Exchange) + len(m.RoutingKey) }

func (c *Consumer) filters() bool { return c.view != nil || c.filter != nil }
