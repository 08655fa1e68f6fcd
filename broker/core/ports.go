package core

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/inflight"
)

// Publisher sends messages to queues anywhere in the cluster.
type Publisher interface {
	// Publish copies m into the batch of each target queue's group, and does not retain m. Calls from one caller stay in order. Publish
	// blocks while too many bytes are unconfirmed, or until ctx ends. It records the wait in confirm.WaitOf(ctx). If Publish returns nil,
	// it notifies r.Confirms once, provided that r.Confirms is set. A nil outcome means that m is committed and applied in every group. An
	// error outcome means that the publish has failed permanently.
	Publish(ctx context.Context, to []queue.ID, m *queue.Message, r confirm.Receipt) error
}

// Definitions are the cluster's virtual hosts, exchanges, queues and bindings.
type Definitions interface {
	// View calls a function with this node's copy of the definitions. The function must not change or retain the copy.
	View(func(*topology.Topology))
	// Current is a read barrier: when it returns, View includes every change that was visible on any node before the
	// call. It fails without a majority.
	Current(ctx context.Context) error
	// Apply changes the definitions and waits until every node with a metadata lease has the change. It also chooses where a new queue is
	// hosted. Without a majority, it fails with leader.ErrUnavailable, at the latest when ctx ends.
	Apply(ctx context.Context, c topology.Command) (topology.Result, error)
}

// Queues gives access to all queues of the cluster. Its methods return errors from broker/leader and broker/topology.
type Queues interface {
	QueueAdmin
	// Subscribe adds a consumer. Messages may reach sink before Subscribe returns.
	Subscribe(ctx context.Context, q queue.ID, c leader.Consumer, sink Deliveries) (Subscription, error)
	// Get takes one message. Use the returned subscription to settle the message. With noAck, the subscription is nil.
	Get(ctx context.Context, q queue.ID, noAck bool) (d leader.Delivery, remaining uint64, sub Subscription, ok bool, err error)
	// Counts returns the number of ready messages and consumers.
	Counts(ctx context.Context, q queue.ID) (ready uint64, consumers int, err error)
}

// Consumption is the part of Queues that delivers messages, with explicit memory accounts. The broker calls it in place of Queues.Subscribe
// and Queues.Get.
type Consumption interface {
	// Consume is like Queues.Subscribe. A consumer without a memory limit must pass inflight.Unlimited.
	Consume(ctx context.Context, q queue.ID, c leader.Consumer, memory *inflight.Holder, sink Deliveries) (Subscription, error)
	// Fetch is like Queues.Get.
	Fetch(ctx context.Context, q queue.ID, r inflight.Get) (d leader.Delivery, remaining uint64, sub Subscription, ok bool, err error)
}

// ConsumptionOf returns q if it implements Consumption. Other implementations of Queues find the memory account in the context, and
// their gets do not wait for a turn under a delivery rate.
func ConsumptionOf(q Queues) Consumption {
	if c, ok := q.(Consumption); ok {
		return c
	}
	return viaContext{q}
}

type viaContext struct{ Queues }

func (q viaContext) Consume(ctx context.Context, id queue.ID, c leader.Consumer, m *inflight.Holder, d Deliveries) (Subscription, error) {
	return q.Subscribe(inflight.WithHolder(ctx, m), id, c, d)
}

func (q viaContext) Fetch(ctx context.Context, id queue.ID, r inflight.Get) (leader.Delivery, uint64, Subscription, bool, error) {
	return q.Get(inflight.WithHolder(ctx, r.Memory), id, r.NoAck)
}

// QueueAdmin purges and deletes queues.
type QueueAdmin interface {
	// Purge removes the ready messages and returns their number.
	Purge(ctx context.Context, q queue.ID) (uint64, error)
	// Delete deletes the queue and its definition if the conditions hold, and returns the number of ready messages.
	Delete(ctx context.Context, q topology.Queue, ifUnused, ifEmpty bool, connection string) (uint64, error)
}

// Deliveries receives the events of a subscription. Neither method may block.
type Deliveries interface {
	// Deliver is called by one goroutine at a time, in delivery order. It must not retain the slice, but may keep the messages.
	Deliver(ds []leader.Delivery)
	// Cancelled reports that the broker has ended the subscription, for example because the queue was deleted.
	Cancelled(err error)
}

// Subscription is a consumer's handle on its queue. Only Settled, Cancel and Released block.
type Subscription interface {
	// Settle acknowledges, rejects or requeues deliveries. It takes ownership of ranges.
	Settle(outcome leader.Outcome, ranges []queue.Range)
	// Settled returns when all earlier settlements are committed and applied.
	Settled(ctx context.Context) error
	// Credit adds to the consumer's credit. Negative values reduce it.
	Credit(messages int, bytes int64)
	// Modify is like Settle, but requeues or rejects a single delivery and applies m to the message.
	Modify(outcome leader.Outcome, seq uint64, m leader.Modification)
	// Drain calls done once, when the message credit is used up or the queue has no more messages for the consumer. The call follows all
	// earlier deliveries. Unless keepCredit is set, Drain revokes the unused credit.
	Drain(keepCredit bool, done func(leader.Drained))
	// WatchActive registers a callback for changes in Active. The calls are ordered with the deliveries.
	WatchActive(changed func(active bool))
	// Cancel stops deliveries. No delivery arrives after Cancel returns. Unacknowledged messages can still be settled.
	Cancel(ctx context.Context) error
	// Active is false while another consumer is the queue's single active consumer.
	Active() bool
	// Release ends the subscription and settles its unacknowledged messages with the given outcome. Like Cancel, it deletes an auto-delete
	// queue if this was the queue's last consumer.
	Release(unacked leader.Outcome)
	// Released returns once the queue's leader has processed Release and will send this consumer no more messages.
	Released(ctx context.Context) error
}

// Authenticator identifies clients. A refused login returns an *auth.Error with RabbitMQ's error text.
type Authenticator interface {
	// Offer lists the SASL mechanisms for a client's connection.
	Offer(a auth.Attempt) []string
	// Login checks a client's credentials. The returned Identity checks permissions for each later operation.
	Login(ctx context.Context, a auth.Attempt) (*auth.Identity, error)
}

// Alarms reports memory and disk alarms.
type Alarms interface {
	// Blocked reports whether a message for these queues must wait. The reason uses RabbitMQ's wording, such as "low on memory". The
	// returned channel is closed when the result may have changed. Every publish calls Blocked, so it must be cheap.
	Blocked(to []queue.ID) (reason string, changed <-chan struct{}, blocked bool)
}

// Admission enforces the limits of virtual hosts and users.
type Admission interface {
	// Admit counts a connection, or refuses it with an *auth.Error of kind ErrNotAllowed. The caller calls release once, when the
	// connection ends. Admit runs before the virtual host is looked up, and treats an unknown virtual host as unlimited.
	Admit(ctx context.Context, c Info) (release func(), err error)
	// MaxChannels returns the user's channel limit, if there is one.
	MaxChannels(user string) (limit int, limited bool)
}

// Lease reports whether this node's definitions and permissions are current. A request may use them only if the lease covers the request's
// arrival time.
type Lease interface {
	// Covers reports whether this node's definitions include all changes acknowledged before t, anywhere in the cluster. Every publish
	// calls it, so it must be cheap.
	Covers(t time.Time) bool
	// Await waits until Covers(t), or fails when ctx ends.
	Await(ctx context.Context, t time.Time) error
	// AwaitUnlessOffline is like Await, but returns nil while no majority is reachable.
	AwaitUnlessOffline(ctx context.Context, t time.Time) error
	// AwaitVisible waits until no other node can serve definitions older than this node's current copy.
	AwaitVisible(ctx context.Context) error
}

// Cleanup delays a declare while the broker is about to remove a queue or exchange of the same name. For example, a client reconnects after
// its node has failed, and redeclares a queue that the cluster has yet to clean up. Both methods wait until the named object is removed or
// is known to remain. They fail with leader.ErrUnavailable if ctx ends first.
type Cleanup interface {
	AwaitQueueCleanup(ctx context.Context, vhost, name string) error
	AwaitExchangeCleanup(ctx context.Context, vhost, name string) error
}

// Streams are the cluster's services for streams. All of them need cluster level 4.
type Streams struct {
	Readers  StreamReaders
	Tracking StreamTracking
	Groups   StreamGroups
}

// StreamReaders reads streams from their replicas.
type StreamReaders interface {
	// OpenReader adds a consumer at c.Start. It uses only the Tag, Since and Start of c.
	OpenReader(ctx context.Context, q queue.ID, c leader.Consumer) (leader.StreamReader, error)
}

// StreamTracking stores the offsets of named consumers, and reads those of consumers and publishers. A read sees every publish that was
// confirmed before it, and every earlier StoreOffset on this node. While a restore or a copy has yet to load what a method would report, it
// fails at once with leader.ErrStreamLoading. Bounds reports that state instead.
type StreamTracking interface {
	// StoreOffset does not block. The stores of one node take effect in order. done may be nil, must not block, and may run before
	// StoreOffset returns. If a later store of the same name replaces this one, done gets nil at once. Failures are logged and counted.
	StoreOffset(q queue.ID, name string, offset uint64, done func(error))
	// DeleteOffset reports whether the name had an offset.
	DeleteOffset(ctx context.Context, q queue.ID, name string) (bool, error)
	Offset(ctx context.Context, q queue.ID, name string) (offset uint64, ok bool, err error)
	// Sequence returns the highest publishing ID that is stored for a named publisher. No entry that a node has accepted earlier can raise it.
	Sequence(ctx context.Context, q queue.ID, reference string) (id uint64, ok bool, err error)
	// DeclarePublisher makes the stream refuse the entries of a reference's earlier publishers. It returns the generation for the new
	// publisher's entries, and the highest stored publishing ID, or 0.
	DeclarePublisher(ctx context.Context, q queue.ID, reference string) (generation, id uint64, err error)
	Bounds(ctx context.Context, q queue.ID) (leader.StreamBounds, error)
	Tracking(ctx context.Context, q queue.ID) (leader.StreamTracking, error)
}

// OwnSequenceReader is an optional extension of StreamTracking. An implementation whose Sequence waits for Broker.AwaitStreamInput needs it.
type OwnSequenceReader interface {
	// OwnSequence is like Sequence, for the connection that has the given generation of the publisher. It does not wait for the unread input
	// of that connection, which reads nothing until it has the result.
	OwnSequence(ctx context.Context, q queue.ID, reference string, generation uint64) (id uint64, ok bool, err error)
}

// StreamGroups elects the single active consumers of streams.
type StreamGroups interface {
	// Join fails with leader.ErrExclusive if the group's members name a different super stream. m.Changed may be called before Join returns.
	Join(ctx context.Context, q queue.ID, m leader.GroupMember) (leader.GroupMembership, error)
	// Members lists the members of all groups of a stream, oldest first.
	Members(ctx context.Context, q queue.ID) ([]leader.GroupMemberInfo, error)
	// Activate repeats the election in a group.
	Activate(ctx context.Context, q queue.ID, group string) error
}
