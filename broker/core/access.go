package core

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xmaps"
)

// CheckQueueAccess checks the client's permission for a queue in its virtual host.
func (c *Client) CheckQueueAccess(a auth.Access, name string) error {
	return c.identity.CheckAccess(a, auth.Resource{VHost: c.Info.VHost, Name: name})
}

// CheckExchangeAccess checks the client's permission for an exchange in its virtual host.
func (c *Client) CheckExchangeAccess(a auth.Access, name string) error {
	return c.identity.CheckAccess(a, c.exchangeResource(name))
}

func (c *Client) exchangeResource(name string) auth.Resource {
	return auth.Resource{VHost: c.Info.VHost, Name: name, Exchange: true}
}

// checkTopicWrite checks the topic permissions for the routing keys of a publish.
func (c *Client) checkTopicWrite(x *topology.Exchange, key string, more []string) error {
	if x.Type != topology.Topic {
		return nil
	}
	r := c.exchangeResource(x.Name)
	err := c.identity.CheckTopicAccess(auth.Write, r, key)
	for i := 0; i < len(more) && err == nil; i++ {
		err = c.identity.CheckTopicAccess(auth.Write, r, more[i])
	}
	return err
}

// CheckBinding checks the permissions for adding or removing a binding. The user needs write access to the destination and read access to
// the source. A topic exchange also requires read access to the routing key. The view function provides the definitions.
func CheckBinding(id *auth.Identity, view func(func(*topology.Topology)), b *topology.Binding) error {
	if err := checkBindingAccess(id, view, b); err != nil {
		return err
	}
	return checkTemporaryTopic(b)
}

func checkBindingAccess(id *auth.Identity, view func(func(*topology.Topology)), b *topology.Binding) error {
	if err := id.CheckAccess(auth.Write, auth.Resource{VHost: b.VHost, Name: b.Destination, Exchange: b.ToExchange}); err != nil {
		return err
	}
	if b.Source == "" || (b.ToExchange && b.Destination == "") {
		return nil // skip the other checks: package topology will reject a binding of the default exchange with its own error
	}
	return checkBindingSource(id, view, b)
}

// checkBindingSource checks the permissions to receive messages through a binding.
func checkBindingSource(id *auth.Identity, view func(func(*topology.Topology)), b *topology.Binding) error {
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

// Renew replaces the client's password or token. Permissions may change, so the front end must then recheck its subscriptions.
func (c *Client) Renew(ctx context.Context, secret string) error {
	id, err := c.identity.Renew(ctx, secret)
	if err != nil {
		return err
	}
	c.identity = id
	c.stopExpiry()
	c.watchExpiry()
	return id.VHostAccess(c.Info.VHost)
}

// watchExpiry closes the connection when the client's credentials expire.
func (c *Client) watchExpiry() {
	if end := c.identity.Expires(); !end.IsZero() {
		c.expiry = time.AfterFunc(time.Until(end), func() { c.Disconnect(ErrCredentialExpired) })
	}
}

func (c *Client) stopExpiry() {
	if c.expiry != nil {
		c.expiry.Stop()
		c.expiry = nil
	}
}

// writableExchanges caches write permissions, so that publishes that arrive in one socket read share one check per exchange. The next read
// resets the cache, so a publish sent after a permission was revoked is always refused.
type writableExchanges struct {
	at     time.Time
	valid  bool // set if the "last" field names a writable exchange
	last   string
	others map[string]struct{}
}

const maxWritableExchanges = 256

// checkWritable checks the write permission for an exchange. Requests with the same arrival time (received) share one check.
func (s *Session) checkWritable(name string, received time.Time) error {
	w := &s.writable
	switch {
	case !w.valid || w.at != received || len(w.others) >= maxWritableExchanges:
		w.at, w.valid = received, false
		clear(w.others)
	case w.last == name:
		return nil
	}
	if _, ok := w.others[name]; !ok {
		if err := s.c.CheckExchangeAccess(auth.Write, name); err != nil {
			return err
		}
	}
	if w.valid {
		xmaps.Put(&w.others, w.last, struct{}{})
	}
	w.last, w.valid = name, true
	return nil
}

// CheckDestination checks that the client may publish to an exchange. It serves protocols that name the destination before the first
// message. Route still checks every message.
func (c *Client) CheckDestination(ctx context.Context, exchange string) error {
	if err := c.preferLease(ctx); err != nil {
		return err
	}
	if err := c.CheckExchangeAccess(auth.Write, exchange); err != nil || exchange == "" {
		return err
	}
	return c.lookup(ctx, func(t *topology.Topology) error {
		x, err := t.FindExchange(c.Info.VHost, exchange)
		if err != nil {
			return err
		}
		return topology.CheckPublish(x)
	})
}

// CheckQueueExists fails with topology.ErrNotFound unless the queue exists. It checks no permission, and also finds
// the exclusive queues of other clients, because anyone may publish to them.
func (c *Client) CheckQueueExists(ctx context.Context, name string) error {
	if err := c.preferLease(ctx); err != nil {
		return err
	}
	_, err := c.findAnyQueue(ctx, name)
	return err
}

// ErrUserChanged is returned by Reauthenticate for the credentials of another user.
var ErrUserChanged = errors.New("the user of a connection cannot change")

// Reauthenticate is like Renew, for a protocol that repeats the whole login. After an error, the front end must close the connection.
func (c *Client) Reauthenticate(ctx context.Context, a auth.Attempt) error {
	id, err := c.cfg.Authenticator.Login(ctx, a)
	if c.reportsEvents() {
		c.cfg.Events.Login(&c.Info, a, err)
	}
	if err != nil {
		return err
	}
	if id.Name != c.Info.User {
		return ErrUserChanged
	}
	c.identity = id
	c.stopExpiry()
	c.watchExpiry()
	return id.VHostAccess(c.Info.VHost)
}
