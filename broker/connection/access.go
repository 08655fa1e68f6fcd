package connection

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// allow is the one place where a client's right to a queue or an exchange of its
// vhost is asked for (K10, K11).
func (ch *channel) allow(a auth.Access, exchange bool, name string) error {
	return ch.c.identity.CheckAccess(a, auth.Resource{VHost: ch.c.vhost, Name: name, Exchange: exchange})
}

// allowAny is what a passive declare needs.
func (ch *channel) allowAny(exchange bool, name string) error {
	return ch.c.identity.CheckAnyAccess(auth.Resource{VHost: ch.c.vhost, Name: name, Exchange: exchange})
}

// allowTopics is asked beside it where keys go to a topic exchange (K12).
func (ch *channel) allowTopics(x *topology.Exchange, key string, also []string) error {
	if x == nil || x.Type != topology.Topic {
		return nil
	}
	r := auth.Resource{VHost: ch.c.vhost, Name: x.Name, Exchange: true}
	if err := ch.c.identity.CheckTopicAccess(auth.Write, r, key); err != nil {
		return err
	}
	for _, key := range also {
		if err := ch.c.identity.CheckTopicAccess(auth.Write, r, key); err != nil {
			return err
		}
	}
	return nil
}

// CheckBinding refuses to bind and to unbind who may not write to the destination or
// read from the source, of a topic exchange also the routing key (K11, K12). The HTTP
// API asks here, too: a binding lets read what it leads on. view shows the definitions.
func CheckBinding(id *auth.Identity, view func(func(*topology.Topology)), b *topology.Binding) error {
	if err := id.CheckAccess(auth.Write, auth.Resource{VHost: b.VHost, Name: b.Destination, Exchange: b.ToExchange}); err != nil {
		return err
	}
	if b.Source == "" || b.ToExchange && b.Destination == "" {
		return nil // the definitions refuse the default exchange in their own words
	}
	source := auth.Resource{VHost: b.VHost, Name: b.Source, Exchange: true}
	if err := id.CheckAccess(auth.Read, source); err != nil {
		return err
	}
	topic := false
	view(func(t *topology.Topology) {
		x := t.Exchange(b.VHost, b.Source)
		topic = x != nil && x.Type == topology.Topic
	})
	if !topic {
		return nil
	}
	return id.CheckTopicAccess(auth.Read, source, b.RoutingKey)
}

// updateSecret lets a client renew its credentials (B19). What it may do is looked
// at anew: the vhost, and the queues that it consumes from.
func (c *conn) updateSecret(ctx context.Context, secret string) error {
	id, err := c.identity.Renew(ctx, secret)
	if err != nil {
		return err
	}
	c.identity = id
	c.endExpiry()
	c.watchExpiry()
	if err := id.VHostAccess(c.vhost); err != nil {
		return err
	}
	c.send(0, &wire.ConnectionUpdateSecretOk{})
	c.recheck(ctx)
	return nil
}

// watchExpiry closes the connection when the client's credentials end, unless it renews
// them before (B11).
func (c *conn) watchExpiry() {
	end := c.identity.Expires()
	if end.IsZero() {
		return
	}
	c.expiry = time.AfterFunc(time.Until(end), func() {
		c.force(&wire.Error{Code: wire.ConnectionForced, Text: "credential expired"}, c.cfg.CloseTimeout)
	})
}

func (c *conn) endExpiry() {
	if c.expiry != nil {
		c.expiry.Stop()
		c.expiry = nil
	}
}

// recheck ends the consumers of queues that the client may not read any more.
func (c *conn) recheck(ctx context.Context) {
	for _, ch := range c.channels {
		if err := ch.recheck(ctx); err != nil {
			c.fail(ctx, ch.id, err)
		}
	}
}

// recheck cancels them. Of whom the client cannot be told (H12) the channel has to go.
func (ch *channel) recheck(ctx context.Context) error {
	ch.out.mu.Lock()
	consumers := slices.Collect(maps.Values(ch.consumers))
	ch.out.mu.Unlock()
	for _, k := range consumers {
		if k.queue == ch.replies {
			continue
		}
		err := ch.allow(auth.Read, false, k.queue)
		switch {
		case err == nil:
		case !ch.c.cancelNotify:
			return err
		default:
			ch.logger().Warn("consumer cancelled: read permission for its queue was revoked", "consumer", k.tag, "error", err)
			ch.stop(ctx, k, true)
			ch.grant()
		}
	}
	return nil
}

// publishable remembers the exchanges that the client may write to until the
// socket is read again: what comes in one piece costs one look at permissions, and
// one that is taken away ends at once (K14).
type publishable struct {
	at    time.Time
	last  string
	known map[string]struct{}
}

const publishableMax = 256

// mayPublish refuses an exchange that the client may not write to.
func (ch *channel) mayPublish(name string) error {
	p := &ch.publishable
	switch {
	case p.at != ch.c.receivedAt || len(p.known) >= publishableMax:
		p.at = ch.c.receivedAt
		clear(p.known)
	case len(p.known) > 0 && p.last == name:
		return nil
	}
	if _, ok := p.known[name]; !ok {
		if err := ch.allow(auth.Write, true, name); err != nil {
			return err
		}
		if p.known == nil {
			p.known = make(map[string]struct{})
		}
		p.known[name] = struct{}{}
	}
	p.last = name
	return nil
}
