package core

import (
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/topology"
)

// Request describes the caller of an operation that has no client connection, such as an HTTP API request.
type Request struct {
	Identity *auth.Identity
	VHost    string
	// Administrator lets the caller purge and delete the exclusive queues of connections.
	Administrator bool
	// Queues is used instead of Config.Queues to purge and delete.
	Queues QueueAdmin
	// Changed replaces Config.Changed. Unlike Config.Changed, it is called for every change.
	Changed func(topology.Change)
}

// Session checks the caller's access to the virtual host, and returns a session that can only declare, bind, unbind,
// purge and delete. It needs no running Broker and no Close, is not listed, and counts against no limit.
// Of cfg's dependencies only Definitions is required. Without cfg.Queues, a declare does not contact the queue's leader.
func (r *Request) Session(cfg Config) (*Session, error) {
	if err := r.Identity.VHostAccess(r.VHost); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	return &Session{c: &Client{Info: Info{VHost: r.VHost}, cfg: &cfg, request: r, identity: r.Identity, receivedAt: time.Now()}}, nil
}

func (c *Client) queueAdmin() QueueAdmin {
	if c.request != nil {
		return c.request.Queues
	}
	return c.cfg.Queues
}

// existingName returns the name under which to look up a queue or an exchange. For a Request, line breaks are not
// stripped: imported definitions can have names with line breaks, and the stripped name may belong to another object.
func (c *Client) existingName(name string) string {
	if c.request != nil {
		return name
	}
	return topology.CleanName(name)
}

// redeclares reports whether a Request declares an existing queue or exchange by its exact name. The rules for new
// names do not apply then, so that a client of the HTTP API can declare everything that the API lists.
func (c *Client) redeclares(name string, exchange bool) (exists bool) {
	if c.request != nil {
		c.cfg.Definitions.View(func(t *topology.Topology) {
			exists = (exchange && t.Exchange(c.Info.VHost, name) != nil) || (!exchange && t.Queue(c.Info.VHost, name) != nil)
		})
	}
	return exists
}

// WithoutResource strips the queue name that this package attached to err.
func WithoutResource(err error) error {
	if e, ok := errors.AsType[*queueError](err); ok {
		return e.err
	}
	return err
}
