package core

import (
	"cmp"
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/errcode"
)

// The core counts the failures of Login and Open, unroutable messages and the failed outcomes of publishes. A front end counts every other
// error when it reports the error to its client, because only the front end knows which errors it handles itself. That includes a
// connection over the protocol's own limit.

// CountRefusedPublish counts messages that were refused before Session.Publish, or in a commit. A front end passes an error of its own
// protocol as an *Error, wrapped with the errcode.Details of the original. Any goroutine may call it after Start.
func (c *Client) CountRefusedPublish(err error, messages int) {
	c.countError(refusal.Publish, err, messages)
}

// CountRefusedRequest is like CountRefusedPublish, for any other request. It does nothing after Login or Open has failed.
func (c *Client) CountRefusedRequest(err error) {
	if !c.turnedAway && !errors.Is(err, ErrAckTimeout) { // see Subscriber.CountAckTimeout
		c.countError(refusal.Request, err, 1)
	}
}

// CountRefusedRequest calls Client.CountRefusedRequest.
func (s *Session) CountRefusedRequest(err error) { s.c.CountRefusedRequest(err) }

// CountTakeover counts a connection that is closed because another one has the same client ID.
func (c *Client) CountTakeover(clientID string) {
	c.countRefusal(refusal.Key{Kind: refusal.Request, Reason: refusal.ClientIDInUse, Name: clientID}, 1, "")
}

// CountSlowDrop counts a message that was dropped because the client reads too slowly. Any goroutine may call it.
func (c *Client) CountSlowDrop() {
	c.countRefusal(refusal.Key{Kind: refusal.Delivery, Reason: refusal.SlowClient}, 1, "")
}

// CountAckTimeout counts a consumer whose delivery was not acknowledged in time. Any goroutine may call it.
func (k *Subscriber) CountAckTimeout() {
	k.session.c.countRefusal(refusal.Key{Kind: refusal.Request, Reason: refusal.AckTimeout, Queue: k.Queue.Name}, 1, "")
}

// CountAckTimeout is like Subscriber.CountAckTimeout, for a delivery that may have no consumer. The caller must not hold a lock.
func (s *Session) CountAckTimeout(id queue.ID) {
	k := refusal.Key{Kind: refusal.Request, Reason: refusal.AckTimeout}
	s.c.cfg.Definitions.View(func(t *topology.Topology) {
		if q := t.QueueByID(id); q != nil {
			k.Queue = q.Name
		}
	})
	s.c.countRefusal(k, 1, "")
}

// countRefusal adds the client's virtual host and user to the key.
func (c *Client) countRefusal(k refusal.Key, n uint64, detail string) {
	if c.started.Load() {
		k.VHost = c.Info.VHost
	}
	k.User = cmp.Or(k.User, c.Info.User)
	c.cfg.Stats.Refusals.Add(k, n, detail, c.refusedClient())
}

// refusedClient is cached, because a client can have all its messages refused.
func (c *Client) refusedClient() refusal.Client {
	if known := c.refused.Load(); known != nil {
		return *known
	}
	i := &c.Info
	if c.started.Load() {
		i = c.infoWithProperties()
	}
	clientID, _ := i.ClientProperties["client_id"].(string)
	client := refusal.Client{Connection: i.Name, Name: cmp.Or(i.ClientName(), i.ContainerID, clientID), Host: refusal.HostOf(i.Peer)}
	c.refused.Store(&client)
	return client
}

func (c *Client) countError(kind refusal.Kind, err error, n int) {
	e := Classify(err)
	if n == 0 || e.Kind == Forced || errors.Is(err, context.Canceled) || errors.Is(err, ErrSessionStopped) { // nothing was refused
		return
	}
	k := keyOf(e, errcode.Of(err))
	k.Kind = kind
	c.countRefusal(k, uint64(n), e.Text)
}

// countFailedPublishes counts the failed outcomes of publishes. A queue's leader counts the messages that the queue refuses.
func (c *Client) countFailedPublishes(err error, messages int, confirmed bool) {
	switch {
	case errors.Is(err, confirm.ErrRefused), errors.Is(err, context.Canceled):
	case !confirmed && Classify(err).Kind == Internal:
		c.countRefusal(refusal.Key{Kind: refusal.Publish, Reason: refusal.NotStored}, uint64(messages), "")
	default:
		c.countError(refusal.Publish, err, messages)
	}
}

func (c *Client) countUnroutable(p *Publication) {
	k := refusal.Key{Kind: refusal.Publish, Reason: refusal.Unroutable, Exchange: cmp.Or(p.Message.Exchange, "amq.default")}
	if p.Returned() {
		k.Reason = refusal.Returned
	}
	c.countRefusal(k, 1, p.Message.RoutingKey)
}

// countFailedLogin keeps no text, because the reason may quote an authentication backend, and is only for the log.
func (c *Client) countFailedLogin(err error) {
	k := refusal.Key{Kind: refusal.Request, Reason: refusal.LoginFailed}
	if e, ok := errors.AsType[*auth.Error](err); ok {
		k.User = e.User
	}
	if !errors.Is(err, context.Canceled) {
		c.countRefusal(k, 1, "")
	}
}

func (c *Client) countFailedOpen(err error) {
	if errors.Is(err, context.Canceled) {
		return
	}
	e, exists := Classify(err), false
	c.cfg.Definitions.View(func(t *topology.Topology) { exists = t.VHost(c.Info.VHost) != nil })
	k := refusal.Key{Kind: refusal.Request, Reason: keyOf(e, errcode.Of(err)).Reason, VHost: c.Info.VHost}
	switch {
	case k.Reason == refusal.NotAllowed && exists:
		k.Reason = refusal.AccessRefused
	case k.Reason == refusal.NotAllowed:
		k.Reason = refusal.VHostNotFound
	}
	if !exists {
		k.VHost = ""
	}
	c.countRefusal(k, 1, e.Text)
}

// reasonsByCode separates errors that share a Kind.
var reasonsByCode = map[errcode.Code]refusal.Reason{
	errcode.TransactionAborted: refusal.TransactionAborted, errcode.TooLarge: refusal.TooLarge, errcode.Locked: refusal.Locked,
	errcode.ConnectionLimit: refusal.ConnectionLimit, errcode.ChannelLimit: refusal.ChannelLimit, errcode.QueueLimit: refusal.QueueLimit,
}

var reasonsByKind = map[Kind]refusal.Reason{
	AccessRefused: refusal.AccessRefused, NotFound: refusal.NotFound, ResourceLocked: refusal.Locked, PreconditionFailed: refusal.PreconditionFailed,
	ResourceError: refusal.Quota, NotAllowed: refusal.NotAllowed, NotImplemented: refusal.NotAllowed, Internal: refusal.Unavailable,
}

// keyOf returns an error's reason, and the queue or exchange that it is about.
func keyOf(e *Error, d errcode.Details) (k refusal.Key) {
	switch d.Resource.Kind {
	case errcode.QueueKind:
		k.Queue = d.Resource.Name
	case errcode.ExchangeKind:
		k.Exchange = d.Resource.Name
	}
	switch k.Reason = reasonsByCode[d.Code]; {
	case k.Reason != "":
	case errors.Is(e, ErrAckTimeout):
		k.Reason = refusal.AckTimeout
	case errors.Is(e, budget.ErrFull):
		k.Reason = refusal.Quota
	default:
		k.Reason = cmp.Or(reasonsByKind[e.Kind], refusal.ProtocolError)
	}
	return k
}
