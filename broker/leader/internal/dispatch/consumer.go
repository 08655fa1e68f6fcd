package dispatch

import (
	"time"

	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
)

// Delivery is a leader.Delivery without the lease.
type Delivery struct {
	Seq              uint64
	Redelivered      bool
	Returned, Failed uint32
	Message          queue.Message
}

// Cost returns the byte credit needed to deliver m.
func Cost(m *queue.Message) int64 {
	const overhead = 64
	return int64(m.PayloadSize()) + overhead
}

// Sink is the engine's side of one Consumer. It turns the dispatcher's decisions into events for the edge.
type Sink interface {
	// Admit reports whether there is memory to deliver message seq. If not, it requests the memory and sets Consumer.Memory.
	Admit(seq uint64, cost int64) bool
	// Append adds d to the next event. For the event's first delivery, "more" estimates the number of further deliveries.
	Append(d Delivery, more int)
	// Send sends the deliveries collected by Append. If the Raft lease was lost, it makes the messages ready again and returns false.
	Send() bool
	// SendRead sends a stream consumer or browser its collected deliveries, and its position if nonzero. It needs no Raft lease.
	SendRead(position uint64)
	// SendGot responds to basic.get with d. If the Raft lease was lost, it makes the message ready again and returns false.
	SendGot(d Delivery, noAck bool) bool
	// SendEmpty responds to basic.get without a message.
	SendEmpty()
	// SendActive tells the consumer whether it is the single active consumer.
	SendActive(active bool)
	// CancelFiltered cancels and removes a filtered consumer when the queue no longer supports filters.
	CancelFiltered()
}

// Consumer represents a consumer, a queue browser, or a client that fetches messages with basic.get.
type Consumer struct {
	tracker.Holder
	Sink      Sink
	Connected *bool // whether the edge is connected; shared by all consumers of that edge

	// These fields come from leader.Consumer.
	NoAck, Exclusive, Browse bool
	Direct                   bool
	Priority                 int32
	Since                    time.Time
	Filter                   string
	StreamFilter             *filter.Stream
	Start                    func(*queue.Queue) uint64 // finds where a stream consumer or browser starts; nil if the client requested no position

	// The engine may lower the credit directly, but must use AddCredit to raise it.
	Counted  bool  // deliveries are limited by message credit
	Messages int   // message credit
	Bytes    int64 // byte credit
	Active   bool  // false if the consumer gets no new deliveries and only holds unacknowledged messages

	GetDeadline time.Time // how long a basic.get may wait for its turn under the delivery rate

	withheld bool // see SetWithheld
	memory   MemoryState
	space    []byte // the unused part of the block that messages are copied into during a pass; see Queue.unpin

	queue *Queue // set while the consumer is in that queue's roster
	rosterNode

	standby bool  // the consumer is waiting to become the single active consumer
	inRound bool  // the consumer is in Env.round
	unsent  int   // byte credit used by deliveries that the sink has not sent yet
	view    *view // set for a queue consumer that has a filter
	reader        // used by stream consumers and browsers
}

// Attached reports whether the consumer's edge is connected.
func (c *Consumer) Attached() bool { return *c.Connected }

// Standby reports whether c is waiting to become the single active consumer.
func (c *Consumer) Standby() bool { return c.standby }

// HasCredit reports whether c can take a message now. It is false while c's edge is disconnected, because no-ack messages sent to that edge
// would be lost.
func (c *Consumer) HasCredit() bool {
	return c.Active && !c.standby && c.Attached() && c.Bytes > 0 && (c.Messages > 0 || !c.Counted) && !c.Full() && c.memory != MemoryShort
}

// Wake must be called whenever HasCredit may have become true. Otherwise the queue would not choose c again.
func (c *Consumer) Wake() {
	if q := c.queue; q != nil && c.HasCredit() {
		q.consumers.set(c, taking, true)
		q.dispatcher.wake(c)
	}
}

// AddCredit adds message credit and byte credit.
func (c *Consumer) AddCredit(messages int, bytes int64) {
	c.Messages += messages
	c.Bytes += bytes
	c.Wake()
}

// Memory reports whether the next delivery to c waits for memory.
func (c *Consumer) Memory() MemoryState { return c.memory }

// SetMemory changes the result of Memory.
func (c *Consumer) SetMemory(state MemoryState) {
	c.memory = state
	c.Wake()
}

// Withheld returns the value of the last SetWithheld.
func (c *Consumer) Withheld() bool { return c.withheld }

// SetWithheld records whether a delivery went unsent because the Raft lease was lost. With StrictOrder, later ones must not be sent either.
func (c *Consumer) SetWithheld(withheld bool) {
	c.withheld = withheld
	c.Wake()
}

// charge takes the credit for one delivery and returns its cost.
func (c *Consumer) charge(m *queue.Message) int {
	if c.Counted {
		c.Messages--
	}
	cost := Cost(m)
	c.Bytes -= cost
	return int(cost)
}

// Refund gives back the credit for an unsent delivery.
func (c *Consumer) Refund(m *queue.Message) {
	if c.Counted {
		c.Messages++
	}
	c.AddCredit(0, Cost(m))
}
