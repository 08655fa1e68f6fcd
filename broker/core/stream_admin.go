package core

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/typed"
	"github.com/warrenmq/warren/internal/errcode"
)

// ErrStreamExists is the cause of a refusal to create a stream or a super stream that already exists.
var ErrStreamExists = errors.New("already exists")

// ErrNotStream is the cause of a refusal to use another type of queue as a stream. Its text is the remedy.
var ErrNotStream = errors.New("use another name, or delete the queue over AMQP or HTTP and create a stream in its place")

// StreamAdmin creates, deletes and locates streams with the stream protocol's rules. It also works with the session of a Request.
type StreamAdmin struct{ Session *Session }

// Create creates a stream. The arguments have the stream protocol's names, which lack the prefix "x-".
func (a StreamAdmin) Create(ctx context.Context, name string, given map[string]string) error {
	name, err := newStreamName(name)
	if err != nil {
		return err
	}
	args, err := a.queueArguments(name, given)
	if err != nil {
		return err
	}
	return a.create(ctx, name, args)
}

func (a StreamAdmin) create(ctx context.Context, name string, args map[string]any) error {
	info, err := a.Session.DeclareQueue(ctx, QueueSpec{Name: name, Durable: true, Arguments: args, SkipCounts: true, createOnly: true})
	if err == nil && !info.Created {
		return a.exists("stream", name)
	}
	return err
}

func (a StreamAdmin) exists(kind, name string) error {
	return &Error{Kind: PreconditionFailed, Text: fmt.Sprintf("cannot create %s '%s' in vhost '%s'", kind, name, a.Session.vhost()), Cause: ErrStreamExists}
}

// newStreamName removes line breaks from the name of a new stream or super stream, and validates it.
func newStreamName(name string) (string, error) {
	name = topology.CleanName(name)
	if name == "" || len(name) > maxNameBytes || strings.HasPrefix(name, "amq.") {
		return "", errorf(PreconditionFailed, "invalid stream name %s: use 1 to %d bytes, without the prefix 'amq.'", typed.Quote(name), maxNameBytes)
	}
	return name, nil
}

// Delete deletes a stream. Any other kind of queue is not found.
func (a StreamAdmin) Delete(ctx context.Context, name string) error {
	c := a.Session.c
	if err := c.RequireLease(ctx); err != nil {
		return err
	}
	q, err := c.findStream(ctx, name, auth.Configure)
	if err != nil {
		return err
	}
	_, err = a.Session.DeleteQueue(ctx, q.Name, false, false)
	return err
}

// catchUpTimeout limits the delay that CatchUp adds while the meta group is unavailable.
const catchUpTimeout = time.Second

// CatchUp waits briefly until this node has every change of the definitions that another node has seen. A lease covers only completed
// changes, but a node notifies its clients of a deletion before the deletion completes. Without a majority, lookups use this node's copy.
func (a StreamAdmin) CatchUp(ctx context.Context) {
	c := a.Session.c
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	err := c.cfg.Definitions.Current(ctx)
	if err != nil {
		c.Logger().Debug("stream metadata may be stale", "error", err)
	}
}

// Locate returns the node names of a stream's leader and replicas. An unknown leader is "". It needs the read or the write permission.
func (a StreamAdmin) Locate(ctx context.Context, name string) (leader string, replicas []string, err error) {
	q, err := a.Session.c.findStream(ctx, name, auth.Read, auth.Write)
	if err != nil {
		return "", nil, err
	}
	leader, replicas = a.Session.Replicas(q)
	return leader, replicas, nil
}

// Exists reports whether this node still has the definition of a stream that was found earlier.
func (a StreamAdmin) Exists(q *topology.Queue) (exists bool) {
	a.Session.c.cfg.Definitions.View(func(t *topology.Topology) { exists = t.QueueByID(q.ID) != nil })
	return exists
}

// findStream looks up a stream for which the client has any of the permissions.
func (c *Client) findStream(ctx context.Context, name string, anyOf ...auth.Access) (*topology.Queue, error) {
	name = c.existingName(name)
	if err := c.preferLease(ctx); err != nil {
		return nil, err
	}
	if err := c.checkAnyOf(auth.Resource{VHost: c.Info.VHost, Name: name}, anyOf...); err != nil {
		return nil, err
	}
	q, err := c.findQueue(ctx, name)
	if errors.Is(err, topology.ErrResourceLocked) || (err == nil && !q.Stream()) {
		q := errcode.Queue(c.Info.VHost, name)
		return nil, errcode.About(&Error{Kind: NotFound, Text: q.String() + " is not a stream", Cause: ErrNotStream}, q)
	}
	return q, err
}

func (c *Client) checkAnyOf(r auth.Resource, anyOf ...auth.Access) (err error) {
	for _, access := range anyOf {
		err = c.identity.CheckAccess(access, r)
		if err == nil {
			break
		}
	}
	return err
}

// usableStream is like findStream, for an operation that needs the services in Config.Streams.
func (c *Client) usableStream(ctx context.Context, name string, access auth.Access) (*topology.Queue, error) {
	q, err := c.findStream(ctx, name, access)
	if err != nil {
		return nil, err
	}
	if s := &c.cfg.Streams; s.Readers == nil || s.Tracking == nil || s.Groups == nil {
		return nil, errorf(NotImplemented, "this node does not have the services that the stream protocol needs")
	}
	return q, c.view(func(t *topology.Topology) error { return t.RequireLevel(level.Fourth, "the stream protocol") })
}
