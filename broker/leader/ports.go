package leader

import (
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/leader/internal/dispatch"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/lineage"
)

var (
	// ErrNoQueue means that the group does not have the queue.
	ErrNoQueue = errors.New("no such queue")
	// ErrDeleting means that a deletion of the queue is in progress. The deletion may still fail.
	ErrDeleting = errors.New("queue is being deleted")
	// ErrExclusive means that an exclusive consumer conflicts with another consumer.
	ErrExclusive = errcode.Locked.Wrap(errors.New("queue in exclusive use"))
	// ErrSingleActive is returned for basic.get on a quorum queue with a single active consumer.
	ErrSingleActive = errcode.NotImplemented.Wrap(errors.New("operation not supported by a queue with a single active consumer"))
	// ErrStream is returned for operations that would remove messages from a stream, such as basic.get or a purge.
	ErrStream = errors.New("operation not supported by streams")
	// ErrUnavailable means that no leader served the request in time. The request may still take effect.
	ErrUnavailable = errors.New("queue temporarily unavailable")
	// ErrNotLeading means that this node is not the leader of the queue's group.
	ErrNotLeading = errors.New("not the leader of the queue's group")
	// ErrInUse and ErrNotEmpty are returned when a delete fails its if-unused or if-empty condition.
	ErrInUse    = errcode.InUse.Wrap(errors.New("queue in use"))
	ErrNotEmpty = errcode.NotEmpty.Wrap(errors.New("queue not empty"))
)

// ErrFilterWithGroups is returned for a consumer filter on a queue with message groups or a fair key. The combination is refused because a message that
// matched no filter would never be delivered, and would block all later messages with the same key.
var ErrFilterWithGroups = errors.New("x-filter cannot be used on a queue with message groups or a fair key")

// EdgeID identifies a node that accepts client connections. The ID changes when the node restarts.
type EdgeID struct {
	Node  string // the Raft server ID
	Epoch uint64
}

// Consumer holds the options of basic.consume and the initial credit.
type Consumer struct {
	Tag       string
	NoAck     bool
	Exclusive bool
	SkipsSeen bool      // it drops deliveries whose numbers it has seen, so it must end if the queue uses its numbers again
	Priority  int32     // x-priority, 0 by default
	Messages  int       // initial message credit; unlimited if negative
	Bytes     int64     // initial byte credit
	Since     time.Time // subscription time on the edge's clock, used by a new leader to order consumers
	Start     Start     // start position for a stream consumer or a queue browser

	Filter       string         // a valid expression for filter.Load, or ""
	StreamFilter *filter.Stream // x-stream-filter; nil: none
	Browse       bool           // read ready messages, beginning at Start, without consuming them

	// Direct is set by an edge that reads the stream from a replica itself. The leader sends StreamStatus instead of deliveries.
	Direct bool
	// SeekLater lets an edge confirm a stream consumer before it has found a start by time, if the search must wait for an object store.
	// The consumer's position is too low until then, so a caller that uses the position must not set it. The leader ignores this field.
	SeekLater bool
}

// Start is a position in a stream or a browsed queue. It is zero for a consumer that removes messages.
type Start struct {
	From From
	Seq  uint64    // used with FromSeq
	At   time.Time // used with FromTime
}

// From is the kind of a Start.
type From uint8

// The positions at which a reader can start.
const (
	FromFirst From = iota + 1 // the oldest message
	FromLast                  // the newest message
	FromNext                  // the next message to be published
	FromSeq                   // the first message at or after Start.Seq
	FromTime                  // the first message that was appended at or after Start.At
)

// Delivery is one message handed to a consumer. Its slices are immutable and may be kept.
type Delivery struct {
	Seq         uint64
	AppendedAt  int64 // a stream message's append time, in Unix nanoseconds; 0 unless the edge has read it from a replica
	Redelivered bool
	UniqueJob   bool // the message holds its deduplication ID until its settlement is committed
	// UnackedLimited means that the queue limits its unacknowledged messages, so other deliveries may be waiting for the settlement.
	UnackedLimited bool
	Returned       uint32 // how often the message has been requeued
	Failed         uint32 // how many of those requeues count toward the delivery limit
	Message        queue.Message
	// Lease is set by the edge on deliveries that need an acknowledgement. Once the lease has expired, the delivery must carry the
	// redelivered flag.
	Lease *Lease
}

// Cost returns the byte credit used by the delivery: the size of its body, properties and extensions, plus a fixed overhead. To avoid
// leaking credit, the leader, the edge and the channel must all use this method.
func (d *Delivery) Cost() int64 { return dispatch.Cost(&d.Message) }

// Span identifies deliveries by a range of sequence numbers and a requeue count (Delivery.Returned). Each committed requeue increments the
// count, so a retransmitted settlement never matches a later delivery, even after a leader change.
type Span struct {
	First, Last uint64
	Returned    uint32
}

// Log stores a group's batches and messages. It is backed by a Raft group or by one node's memory.
type Log interface {
	// Propose appends batch and takes ownership of it. The done callback runs once, on any goroutine, in the order of the Propose calls. It
	// receives one result per command when the batch is committed and applied on this node. ErrNotLeading means that the batch was not
	// appended. After any other error, the outcome is unknown.
	Propose(batch []byte, done func(answers []queue.Result, err error))
	// Message reads the message at ref. The message's slices are immutable. fromDisk is true if the message was not in memory.
	Message(ref queue.Ref) (m queue.Message, fromDisk bool, err error)
	// Encoded reads the message at ref in the form of queue.EncodedMessage. The result is immutable.
	Encoded(ref queue.Ref) ([]byte, error)
	// Locked runs f with the state locked, so that no entry is applied meanwhile. f must not block.
	Locked(f func(*queue.State))
	// Leased reports whether this node holds the Raft lease, so that no other node may deliver at this instant. The winner of a forced
	// election may already be committing publishes.
	Leased() bool
	// Latency returns how long the last batch took to commit and apply. It is 0 before the first batch, or if commits
	// are immediate.
	Latency() time.Duration
}

// Outlet carries an engine's events to one edge, in order. Send never blocks, and the edge's credit bounds the backlog.
type Outlet interface {
	Send(Event)
}

// Event is a message from an engine to an edge.
type Event interface{ event() }

// Deliveries carries messages for a subscription, in order.
type Deliveries struct {
	Sub  uint64
	List []Delivery
}

// Subscribed is the response to Subscribe. Active is false if the queue has a different single active consumer. Next is the starting
// sequence number of a stream consumer or browser.
type Subscribed struct {
	Sub    uint64
	Active bool
	Next   uint64
	Err    error
}

// Got is the response to Get. OK is false if there was no message.
type Got struct {
	Sub       uint64
	OK        bool
	Delivery  Delivery
	Remaining uint64 // ready messages left
	Err       error
}

// Cancelled ends a subscription, and no Deliveries follow it. Err is nil if the edge requested the cancellation.
type Cancelled struct {
	Sub uint64
	Err error
}

// Active reports that Sub has become, or is no longer, the queue's single active consumer.
type Active struct {
	Sub    uint64
	Active bool
}

// Position reports that a stream consumer or browser has advanced to Next. Every earlier message was either skipped or
// delivered before this event. If Next is 0, the event only gives a resumed subscription a newer Resume.History.
type Position struct{ Sub, Next uint64 }

// Settled says that every settlement up to and including Number is committed.
type Settled struct{ Number uint64 }

// Pong is the response to a Ping. Leased is false when another node may be leading the group.
type Pong struct{ Leased bool }

// Evicted is the last event sent to an attachment that has stopped pinging or was replaced. Its gRPC stream must then be closed.
type Evicted struct{}

func (Pong) event()       {}
func (Evicted) event()    {}
func (Deliveries) event() {}
func (Subscribed) event() {}
func (Got) event()        {}
func (Cancelled) event()  {}
func (Active) event()     {}
func (Position) event()   {}
func (Settled) event()    {}

// Request is a message from an edge to an engine.
type Request interface{ request() }

// Subscribe adds a consumer. Sub must be unique within the edge.
type Subscribe struct {
	Sub      uint64
	Queue    queue.ID
	Consumer Consumer
}

// Resume restores a subscription at a new leader or over a new gRPC stream. Held lists the deliveries that are unacknowledged or still
// await a Settled event. If a delivery to Sub is missing from Held, it never reached a client.
type Resume struct {
	Sub       uint64
	Queue     queue.ID
	Consumer  Consumer // the consumer's options and remaining credit
	Cancelled bool     // the consumer gets no further deliveries, but must still settle those in Held
	Get       bool     // the messages in Held came from basic.get, not from a consumer
	Active    bool     // the value from the latest Subscribed or Active event
	Held      []Span
	// History is the position that came with the subscription's latest event, or zero; see Engine.AttachWithHistory.
	History lineage.Point
	Foreign bool // History is from another group
}

// Resumed follows the last of an attachment's Resume requests and retransmitted Settle requests. The engine applies those requests together
// when Resumed arrives.
type Resumed struct{}

// MaxRateWait limits how long a get or a drain waits for its turn under a queue's delivery rate. It is shorter than the time for which
// common clients wait for a response, such as Bunny's 15 s.
const MaxRateWait = 10 * time.Second

// Get requests one message for basic.get. Subscription Sub holds the message until it is settled.
type Get struct {
	Sub   uint64
	Queue queue.ID
	NoAck bool
	// RateWait is how long the get may wait for its turn under the queue's delivery rate, up to MaxRateWait. If its turn comes later, the
	// response is empty. Edges up to 0.3.0 do not set it, and leaders up to 0.3.0 ignore it.
	RateWait time.Duration
}

// Settle carries the outcome of Sub's deliveries. Number increases with each settlement that the edge sends to this group.
type Settle struct {
	Sub    uint64
	Queue  queue.ID
	Number uint64
	Answer Outcome // applies to all deliveries in Spans
	Spans  []Span

	Modification *Modification // applies to each delivery; may be nil
	// MaxDelay is how long the leader may wait for more acknowledgements before it commits. If it is 0, all earlier settlements are
	// committed at once too. To start that commit without settling anything, an edge sends a Settle with no Sub and the last Number.
	MaxDelay time.Duration
}

// Credit adds to the credit of Sub. The amounts may be negative.
type Credit struct {
	Sub      uint64
	Messages int
	Bytes    int64
}

// Cancel ends the deliveries to Sub, which keeps its unacknowledged messages.
type Cancel struct {
	Sub uint64
	// Closing is set if the edge is about to requeue all messages of Sub, including the deliveries in flight.
	Closing bool
}

// Release ends Sub and requeues its unacknowledged messages.
type Release struct{ Sub uint64 }

// Ping renews the edge's delivery lease. After its first Ping, an edge must keep pinging or be evicted.
type Ping struct{}

func (Ping) request()      {}
func (Subscribe) request() {}
func (Resume) request()    {}
func (Resumed) request()   {}
func (Get) request()       {}
func (Settle) request()    {}
func (Credit) request()    {}
func (Cancel) request()    {}
func (Release) request()   {}
