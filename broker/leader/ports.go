package leader

import (
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/leader/internal/dispatch"
	"github.com/warrenmq/warren/broker/queue"
)

var (
	// ErrNoQueue: the group does not hold the queue (any more).
	ErrNoQueue = errors.New("no such queue")
	// ErrDying: the queue is being deleted, and will be gone in a moment, or is found to stay.
	ErrDying = errors.New("queue is being deleted")
	// ErrExclusive: the queue has an exclusive consumer, or a consumer where an exclusive one was asked for.
	ErrExclusive = errors.New("queue in exclusive use")
	// ErrSingleActive: basic.get of a queue whose single active consumer has it to itself.
	ErrSingleActive = errors.New("operation not supported by a queue with a single active consumer")
	// ErrStream: basic.get or a purge of a stream, whose messages nobody takes out.
	ErrStream = errors.New("operation not supported by streams")
	// ErrUnavailable: nobody can serve the queue now, or did not in the time given. What was asked may or may not happen.
	ErrUnavailable = errors.New("queue temporarily unavailable")
	// ErrNotLeading: this node does not lead the queue's group (any more).
	ErrNotLeading = errors.New("not the leader of the queue's group")
	// ErrInUse and ErrNotEmpty refuse a delete with if-unused and if-empty.
	ErrInUse    = errors.New("queue in use")
	ErrNotEmpty = errors.New("queue not empty")
)

// ErrFilterWithGroups refuses a consumer filter on a queue with message groups. A message that no filter selects
// would block the later messages of its key.
var ErrFilterWithGroups = errors.New("x-filter cannot be used on a queue with message groups")

// EdgeID is one process of a node that AMQP clients are connected to.
type EdgeID struct {
	Node  string // ServerID
	Epoch uint64
}

// Consumer is what basic.consume asked for, with the credit it starts with.
type Consumer struct {
	Tag       string
	NoAck     bool
	Exclusive bool
	Priority  int32     // x-priority, 0 by default
	Messages  int       // first message credit; < 0: not counted
	Bytes     int64     // first byte credit
	Since     time.Time // when it began, by its edge's clock: the order of waiting consumers at a new leader
	Start     Start     // where a stream's consumer or a browser begins

	Filter       string         // a valid text for filter.Load; "": none
	StreamFilter *filter.Stream // x-stream-filter; nil: none
	Browse       bool           // it reads a queue's ready messages from Start on, without consuming them
}

// Start is a position in a stream or a browsed queue. It is zero for a consumer that removes messages.
type Start struct {
	From From
	Seq  uint64    // FromSeq
	At   time.Time // FromTime
}

// From says how a Start is meant.
type From uint8

// The places in a stream where a consumer may begin.
const (
	FromFirst From = iota + 1 // the oldest message there is
	FromLast                  // the youngest message there is
	FromNext                  // the next that is published
	FromSeq                   // that message, or the first behind it
	FromTime                  // the oldest message that was appended then or later
)

// Delivery is one message handed to a consumer. Its slices are immutable and may be kept.
type Delivery struct {
	Seq         uint64
	Redelivered bool
	Returned    uint32 // times it was requeued before
	Failed      uint32 // those of them that count against the delivery limit
	Message     queue.Message
	// Lease is set by the edge on deliveries that need an acknowledgement. Once it has expired,
	// the delivery must carry the redelivered flag.
	Lease *Lease
}

// Cost is what the delivery takes of its subscription's byte credit: body, properties,
// extensions, and a little for what surrounds them. Leader, edge and channel
// must count alike, or credit leaks.
func (d *Delivery) Cost() int64 { return dispatch.Cost(&d.Message) }

// Span names deliveries: of the messages First to Last, those that went out with this Delivery.Returned. Each logged
// return raises a message's count, so a return that has had its effect is not taken for one of a later delivery, by
// whichever leader and however often it is said.
type Span struct {
	First, Last uint64
	Returned    uint32
}

// Log is where a group's batches go and its messages are read from: a Raft
// group, or the memory of one node.
type Log interface {
	// Propose appends batch, whose ownership it takes. done is called once,
	// from any goroutine, in the order of the calls: with one answer a command
	// when the batch is committed and applied on this node, else with an error:
	// ErrNotLeading when it surely was not appended, any other when that is not known.
	Propose(batch []byte, done func(answers []queue.Answer, err error))
	// Message reads the message at ref. Its slices are immutable. fromDisk says that it was in memory no more.
	Message(ref queue.Ref) (m queue.Message, fromDisk bool, err error)
	// Encoded reads the message at ref in the form of queue.EncodedMessage. The result is immutable.
	Encoded(ref queue.Ref) ([]byte, error)
	// Locked runs f while nothing is applied to the state. f must not block.
	Locked(f func(*queue.State))
	// Leased tells whether nobody else can be leading the group at this instant.
	Leased() bool
	// Latency is how long the last batch took until it was committed and applied; 0: none was, or it takes no time.
	Latency() time.Duration
}

// Outlet carries an engine's events to one edge, in order. Send never blocks:
// what can be in it is bounded by the credit the edge gave.
type Outlet interface {
	Send(Event)
}

// Event is what an engine tells an edge.
type Event interface{ event() }

// Deliveries hands messages to a subscription, in order.
type Deliveries struct {
	Sub  uint64
	List []Delivery
}

// Subscribed answers Subscribe: Err is nil when the consumer stands. Active is
// false when another is the single active consumer of the queue. Next is the message
// that a stream's consumer begins with.
type Subscribed struct {
	Sub    uint64
	Active bool
	Next   uint64
	Err    error
}

// Got answers Get. Without a message OK is false.
type Got struct {
	Sub       uint64
	OK        bool
	Delivery  Delivery
	Remaining uint64 // ready messages left
	Err       error
}

// Cancelled ends a subscription: asked for (Err nil), or because the queue is gone.
// No Deliveries for Sub follow.
type Cancelled struct {
	Sub uint64
	Err error
}

// Active says whether from now on Sub is the one consumer that a queue with a
// single active one delivers to.
type Active struct {
	Sub    uint64
	Active bool
}

// Position says that a stream's consumer or a browser has skipped the messages before Next that it did not get.
// It follows the deliveries of those that it got.
type Position struct{ Sub, Next uint64 }

// Settled says that every settlement up to and including Number is committed.
type Settled struct{ Number uint64 }

// Pong is the response to a Ping. Leased is false when another node may be leading the group.
type Pong struct{ Leased bool }

// Evicted is the last event of an attachment whose pings have stopped. Its stream must be closed.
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

// Request is what an edge asks of an engine through its attachment.
type Request interface{ request() }

// Subscribe adds a consumer under an edge-wide unique number.
type Subscribe struct {
	Sub      uint64
	Queue    queue.ID
	Consumer Consumer
}

// Resume takes a subscription up again at a new leader or over a new stream.
// Held is what the edge's channels hold, or have answered without a Settled so far;
// every other delivery that the leader remembers for Sub was never seen by a client.
type Resume struct {
	Sub       uint64
	Queue     queue.ID
	Consumer  Consumer // with the credit that is left
	Cancelled bool     // no further deliveries, but Held is still to be settled
	Get       bool     // what is held came by basic.get: there never was a consumer
	Active    bool     // what Subscribed or Active said last
	Held      []Span
}

// Resumed ends the Resumes of an attachment, and the Settles that follow them with all that is answered
// without a Settled so far. They take effect with it, together.
type Resumed struct{}

// Get asks for one message; what is delivered is held under Sub.
type Get struct {
	Sub   uint64
	Queue queue.ID
	NoAck bool
}

// Settle answers deliveries of Sub. Number counts an edge's settlements to this group.
type Settle struct {
	Sub    uint64
	Queue  queue.ID
	Number uint64
	Answer Answer
	Spans  []Span

	Modification *Modification // of each of the deliveries; nil: none
}

// Credit lets Sub have that much more, or less where it is negative.
type Credit struct {
	Sub      uint64
	Messages int
	Bytes    int64
}

// Cancel ends the deliveries of Sub; what it holds stays held.
type Cancel struct{ Sub uint64 }

// Release ends Sub: what it holds is requeued.
type Release struct{ Sub uint64 }

// Ping renews the edge's delivery lease. An edge that has sent one must keep sending them, or it is evicted.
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
