package direct

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/inflight"
)

// Client is a connection with one session. It is not safe for concurrent use. After an error, only Close may be called.
type Client struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	client  *core.Client
	session *core.Session
	outcome chan error       // result of the publish in flight
	memory  *inflight.Holder // see ChargeTo; may be nil
	dryRun  bool             // publishes are routed, but not stored
	gets    core.HeldGets
	unacked []core.Fetched // indexed by tag-1; message contents are not kept
}

// Closed is the error for a rejected request, with the reply code and text that an AMQP 0-9-1 client would receive.
type Closed struct {
	Code uint16
	Text string // "NOT_FOUND - no queue 'q' in vhost '/'"

	//lint:ignore U1000 package errcode uses it through an unexported method
	errorDetails
}

type errorDetails = errcode.Carrier

var _ errcode.Error = (*Closed)(nil)

func (c *Closed) Error() string { return fmt.Sprintf("%d %s", c.Code, c.Text) }

// ErrRefused means that a queue did not accept a published message.
var ErrRefused = errors.New("a queue rejected the message")

// Message is the argument of Publish and the result of Get.
type Message struct {
	Exchange, RoutingKey string
	Properties           []byte // encoded as in AMQP 0-9-1
	Body                 []byte

	// Set by Get.
	Tag         uint64
	Redelivered bool
	Remaining   uint32 // ready messages left
}

// explain converts an error from package core to a *Closed, unless the caller's context is done.
func (c *Client) explain(err error) error {
	if c.ctx.Err() != nil {
		cause := context.Cause(c.ctx)
		if _, disconnected := errors.AsType[*core.Error](cause); !disconnected {
			return errors.Join(err, cause)
		}
		err = cause
	}
	e, ok := errors.AsType[*wire.Error](err)
	if !ok {
		classified := core.Classify(err)
		e = &wire.Error{Code: uint16(classified.Kind), Text: classified.Text, Cause: classified.Cause}
	}
	if e.Code == wire.InternalError {
		c.client.Logger().Warn("request failed", "user", c.client.Info.User, "error", e)
	}
	return errcode.With(&Closed{Code: e.Code, Text: e.ReplyText()}, errcode.Of(err))
}

// Close requeues the unacknowledged messages and waits for the requeue to commit. The messages were only inspected,
// so the requeue does not count toward their delivery limit.
func (c *Client) Close() {
	defer c.cancel(nil)
	defer c.client.Close()
	var released []core.Subscription
	for _, f := range c.unacked {
		f.Subscription.Release(leader.Interrupt)
		released = append(released, f.Subscription)
	}
	c.gets.Close()
	c.session.Close()
	ctx, cancel := c.client.CallContext(c.ctx)
	defer cancel()
	c.client.AwaitClosed(ctx, released, c.session)
}

// ChargeTo charges later gets to memory, which the caller must release. By default, a message counts only until its get returns.
func (c *Client) ChargeTo(memory *inflight.Holder) { c.memory = memory }

// Get takes the next message of a queue. ok is false if no message is ready.
func (c *Client) Get(queue string, noAck bool) (m Message, ok bool, err error) {
	if err := c.gets.Check(noAck); err != nil {
		return m, false, c.explain(err)
	}
	return c.fetched(c.session.PrepareGet(queue, noAck, c.memory).Await(c.ctx, nil))
}

// GetWithin is like Get, but limits the wait for the node's memory budget. If the time runs out, it returns core.ErrAwaitsMemory.
// The client remains usable after that error.
func (c *Client) GetWithin(wait time.Duration, queue string, noAck bool) (m Message, ok bool, err error) {
	err = c.gets.Check(noAck)
	if err != nil {
		return m, false, errors.Join(core.ErrAwaitsMemory, err)
	}
	f, ok, err := c.session.PrepareGet(queue, noAck, c.memory).Await(c.ctx, time.After(wait))
	if errors.Is(err, core.ErrAwaitsMemory) {
		return m, false, err
	}
	return c.fetched(f, ok, err)
}

// fetched converts the result of a get, and records the message if it needs a settlement.
func (c *Client) fetched(f core.Fetched, ok bool, err error) (m Message, _ bool, _ error) {
	if err != nil {
		return m, false, c.explain(err)
	}
	if !ok {
		return m, false, nil
	}
	if c.memory == nil { // a caller without a Holder never releases the memory, which would block later gets
		f.Memory.ReleaseAll()
	}
	d := f.Delivery
	if f.Type == stats.Quorum && d.Returned > d.Failed { // as in RabbitMQ 4.2, report every requeue in the delivery count, not only failed deliveries
		d.Message.Properties = message.WithDeliveryCounts(d.Message.Properties, d.Returned, d.Returned)
	}
	m = Message{
		Exchange: d.Message.Exchange, RoutingKey: d.Message.RoutingKey, Properties: d.Message.Properties, Body: d.Message.Body,
		Redelivered: d.Redelivered, Remaining: uint32(min(f.Remaining, 1<<32-1)),
	}
	if f.Subscription != nil {
		f.Delivery = leader.Delivery{Seq: d.Seq}
		c.unacked = append(c.unacked, f)
		m.Tag = uint64(len(c.unacked))
		c.gets.Add(c.session)
	}
	return m, true, nil
}

// Reject requeues a message, or dead-letters it.
func (c *Client) Reject(tag uint64, requeue bool) error {
	if tag == 0 || tag > uint64(len(c.unacked)) {
		return fmt.Errorf("unknown delivery tag %d", tag)
	}
	f, outcome := &c.unacked[tag-1], leader.Reject
	if requeue {
		outcome = leader.Fail
	}
	c.session.Settle(f.Queue.ID, f.Subscription, outcome, []queue.Range{{First: f.Delivery.Seq, Last: f.Delivery.Seq}})
	return nil
}

// Publish publishes m and waits for the confirm. routed is false if m reached no queue.
func (c *Client) Publish(m *Message) (routed bool, err error) {
	p := core.Publication{
		Message:  queue.Message{Exchange: m.Exchange, RoutingKey: m.RoutingKey, Properties: m.Properties, Body: m.Body},
		Reliable: true, Mandatory: true, FailOnQuota: true,
	}
	return c.publish(&p, func() {})
}

// Requeue is like Publish, but stores a copy of a stored message in one queue, as an operator's move does. It makes the checks of a publish
// to that queue through the default exchange. The copy keeps its exchange, routing key and properties, and is never dropped as a duplicate.
// A refused copy has no effect. After leader.ErrUnavailable, the copy may or may not be stored.
func (c *Client) Requeue(to string, m *queue.Message) (routed bool, err error) {
	pieces, err := wire.SplitProperties(m.Properties)
	if err != nil {
		return false, err
	}
	for _, name := range []string{"CC", "BCC", "x-deliver-at"} { // these took effect when the message was first published
		pieces.DropHeader(name)
	}
	p := core.Publication{Message: queue.Message{RoutingKey: to, Body: m.Body}, Reliable: true, Mandatory: true, FailOnQuota: true, Accepted: true}
	p.Transactional = true // with reject-publish-dlx, a full queue would dead-letter a plain publish that it refuses
	if p.Message.Properties, err = pieces.Join(nil); err != nil {
		return false, err
	}
	return c.publish(&p, func() {
		stored := &p.Message
		extensions := m.Extensions
		if owner := stored.Extensions.Owner(); owner != 0 { // the copy counts against the storage quota of the user who stores it
			extensions = slices.Clip(extensions).AppendOwner(owner)
		}
		stored.Exchange, stored.RoutingKey, stored.Properties = m.Exchange, m.RoutingKey, m.Properties
		stored.Extensions, stored.Died, stored.DuplicateCheck = extensions, m.Died, queue.NeverDuplicate()
	})
}

// publish routes p, calls amend, and waits for the confirm.
func (c *Client) publish(p *core.Publication, amend func()) (routed bool, err error) {
	route := c.session.Route
	if c.dryRun {
		route = c.session.Check // charges no quota
	}
	if p.View, err = message.Parse(p.Message.Properties); err == nil {
		err = route(c.ctx, p)
	}
	if c.dryRun {
		return c.endDryRun(p, err)
	}
	if err != nil {
		c.client.CountRefusedPublish(err, 1)
	}
	if err == nil {
		routed = !p.Returned()
		if amend(); p.Transactional {
			return routed, c.commit(p)
		}
		err = c.session.Publish(c.ctx, p, 1)
	}
	c.client.Flush()
	if errors.Is(err, core.ErrNoLease) && c.ctx.Err() == nil {
		return false, ErrRefused
	}
	if err != nil {
		return false, c.explain(err)
	}
	select {
	case err := <-c.outcome:
		if err != nil {
			return false, ErrRefused
		}
		return routed, nil
	case <-c.ctx.Done():
		return false, c.explain(c.ctx.Err())
	}
}

// commit stores a routed message with a transaction of its own.
func (c *Client) commit(p *core.Publication) error {
	tx := c.session.Begin()
	if err := tx.Add(p); err != nil {
		return c.explain(err)
	}
	err := tx.Commit(c.ctx, core.CommitHooks{})
	switch abort, aborted := errors.AsType[*leader.TxAbortedError](err); {
	case err == nil:
		return nil
	case errors.Is(err, leader.ErrTxUnknown), errors.Is(err, leader.ErrTxUnfinished):
		return fmt.Errorf("%w: %w", leader.ErrUnavailable, err)
	case c.ctx.Err() != nil, aborted && abort.Reason != queue.TxQueueFull:
		return c.explain(err)
	}
	return ErrRefused
}

// endDryRun returns what a publish would return if its queues accepted the message. err is the result of routing it.
func (c *Client) endDryRun(p *core.Publication, err error) (routed bool, _ error) {
	switch {
	case errors.Is(err, core.ErrNoLease) && c.ctx.Err() == nil:
		return false, ErrRefused
	case err != nil:
		return false, c.explain(err)
	case p.Returned():
		return false, nil
	}
	dryrun.Unchecked(c.ctx, "whether the quotas and queues accept the messages; a queue can be full or have no leader")
	return true, nil
}
