package core

import (
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/topology"
)

// Request describes a caller without a client connection, such as an HTTP API user.
type Request struct {
	Identity *auth.Identity
	VHost    string
	// Administrator lets the caller purge and delete the exclusive queues of connections.
	Administrator bool
	// Queues is used instead of Config.Queues to purge and delete.
	Queues QueueAdmin
	// Changed is called instead of Config.Changed for every change to the definitions, even for exclusive server-named queues.
	Changed func(topology.Change)
}

// Session checks the caller's access to the virtual host, and returns a session that can only declare, bind, unbind, purge and delete. The
// session is not listed, counts against no limit, and needs neither a running Broker nor a call to Close.
//
// Only cfg.Definitions is required. Without cfg.Queues, a declare does not contact the queue's leader.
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

// existingName returns the name under which to look up a queue or an exchange. Line breaks are stripped for connected clients but kept for
// the HTTP API. An imported object can have line breaks in its name, and stripping them could select a different object.
func (c *Client) existingName(name string) string {
	if c.request != nil {
		return name
	}
	return topology.CleanName(name)
}

// redeclares reports whether an HTTP API caller is declaring a queue or exchange that already exists under exactly this name. Such a
// declare skips name validation, so that every object that the API lists can also be redeclared.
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
