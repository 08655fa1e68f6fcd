package core

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

// QueueSpec is a queue declaration.
type QueueSpec struct {
	Name       string // if "", the broker generates a name
	Passive    bool   // only check that the queue exists
	Durable    bool
	Exclusive  bool
	AutoDelete bool
	Arguments  map[string]any
	SkipCounts bool // the caller does not need Ready and Consumers, which can save a round trip

	createOnly bool // never change an existing queue, even with ReviseQueues
}

// QueueInfo is the result of a declaration.
type QueueInfo struct {
	Name      string
	Queue     *topology.Queue // nil for the pseudo-queue topology.ReplyTo; must not be changed
	Created   bool
	Ready     uint64
	Consumers int
}

// DeclareQueue creates a queue in the client's virtual host, unless an equivalent queue exists.
func (s *Session) DeclareQueue(ctx context.Context, spec QueueSpec) (QueueInfo, error) {
	c := s.c
	if err := c.RequireLease(ctx); err != nil {
		return QueueInfo{}, aboutQueue(s.vhost(), spec.Name, err)
	}
	find := s.findOrCreateQueue
	switch {
	case c.request != nil: // direct reply-to needs a connection, so skip the next cases for a caller such as the HTTP API
	case spec.Name == topology.ReplyTo:
		return QueueInfo{Name: topology.ReplyTo, Consumers: 1}, nil
	case topology.IsReplyQueue(spec.Name):
		find = s.findReplyQueue
	case spec.Passive:
		find = s.findPassiveQueue
	}
	for began, missed := time.Now(), queue.ID(0); ; {
		q, created, err := find(ctx, &spec)
		if err != nil {
			return QueueInfo{}, err
		}
		if !spec.Passive && !topology.IsReplyQueue(q.Name) {
			c.dependOn(q)
		}
		info := QueueInfo{Name: q.Name, Queue: q, Created: created}
		if created || c.cfg.Queues == nil {
			return info, nil
		}
		if err := c.awaitVisible(ctx); err != nil {
			return QueueInfo{}, aboutQueue(q.VHost, q.Name, err)
		}
		attempt := time.Now()
		if !spec.SkipCounts || c.redeclareNeedsLeader(q) {
			err = s.fillCounts(ctx, &info)
		}
		if errors.Is(err, leader.ErrNoQueue) && q.ID != missed && c.readBarrier(ctx) {
			missed = q.ID
			continue // the queue was deleted but this node did not know yet; retry with the refreshed definitions
		}
		if !mayBeRemoved(err, began) || !c.stillLeased(ctx, attempt) || !c.awaitDeletion(ctx) {
			return info, aboutQueue(q.VHost, q.Name, err)
		}
	}
}

// redeclareNeedsLeader reports whether a redeclare must contact the queue's leader even if no counts are needed. For an auto-delete or
// expiring queue, only the leader knows whether the queue is being deleted. A new deduplicating queue accepts duplicates until its leader
// has the queue's settings, and the request supplies them.
func (c *Client) redeclareNeedsLeader(q *topology.Queue) bool {
	s := c.settings(q)
	return q.AutoDelete || s.Expires.Set || s.Deduplication.Enabled()
}

// countTimeout limits the wait for a queue's counts. It is longer than a typical leader failover.
const countTimeout = 3 * time.Second

// fillCounts gets an existing queue's counts from its leader. If the leader is unavailable, it reports counts of 0 and no error, as
// RabbitMQ does, so that applications can still start. Two kinds of queue get the error instead: a transient queue may have been lost with
// its node, and an expiring queue has not had its expiry timer reset.
func (s *Session) fillCounts(ctx context.Context, info *QueueInfo) (err error) {
	c, q := s.c, info.Queue
	both, cancel := context.WithTimeout(ctx, CatchUpTimeout+countTimeout)
	defer cancel()
	s.catchUp(both, q.ID)
	call, cancel := context.WithTimeout(both, min(countTimeout, c.cfg.CallTimeout))
	defer cancel()
	info.Ready, info.Consumers, err = c.cfg.Queues.Counts(call, q.ID)
	if errors.Is(err, leader.ErrUnavailable) && ctx.Err() == nil && (q.Group != 0 || topology.IsReplyQueue(q.Name)) && !c.expires(q) {
		return nil
	}
	return err
}

func (s *Session) findPassiveQueue(ctx context.Context, spec *QueueSpec) (*topology.Queue, bool, error) {
	name := topology.CleanName(spec.Name)
	if err := s.c.identity.CheckAnyAccess(auth.Resource{VHost: s.vhost(), Name: name}); err != nil {
		return nil, false, err
	}
	if err := s.c.awaitCleanup(ctx, Cleanup.AwaitQueueCleanup, name); err != nil {
		return nil, false, err
	}
	q, err := s.c.findQueue(ctx, name)
	return q, false, err
}

// declaration turns a spec into a command, and checks the name and the configure permission.
func (c *Client) declaration(spec *QueueSpec) (d topology.DeclareQueue, err error) {
	q := &d.Queue
	*q = topology.Queue{
		VHost: c.Info.VHost, Name: topology.CleanName(spec.Name), User: c.identity.Name,
		Durable: spec.Durable, Exclusive: spec.Exclusive, AutoDelete: spec.AutoDelete, Arguments: spec.Arguments,
	}
	if q.Exclusive {
		q.Owner = c.Info.ID
	}
	if c.redeclares(spec.Name, false) {
		q.Name = spec.Name
	} else if q.Name == "" && c.request == nil {
		d.ServerNamed = true
		var random [16]byte
		rand.Read(random[:])
		if q.Name, err = topology.ServerName(random, spec.Arguments); err != nil {
			return d, err
		}
	} else if strings.HasPrefix(q.Name, "amq.") { // the prefix is refused even if the queue already exists
		return d, errorf(AccessRefused, "queue name '%s' contains reserved prefix 'amq.*'", q.Name)
	}
	return d, c.CheckQueueAccess(auth.Configure, q.Name)
}

// findOrCreateQueue changes the definitions only if no equivalent queue exists.
func (s *Session) findOrCreateQueue(ctx context.Context, spec *QueueSpec) (*topology.Queue, bool, error) {
	c := s.c
	declare, err := c.declaration(spec)
	if err != nil {
		return nil, false, err
	}
	q := &declare.Queue
	if err := c.awaitCleanup(ctx, Cleanup.AwaitQueueCleanup, q.Name); err != nil {
		return nil, false, err
	}
	c.cfg.Stats.AddChurn(stats.QueueDeclared, 1)
	revise := c.cfg.ReviseQueues && !spec.createOnly
	for retried := false; ; retried = true {
		existing, wanted, err := c.compareQueue(ctx, q, revise)
		if err != nil {
			return existing, false, err
		}
		if existing != nil && wanted == existing {
			s.warnOfArguments(arguments.Queue, q.Name, c.queueWarnings(q.Arguments, existing))
			return existing, false, nil
		}
		if err := c.checkDeadLetterAccess(wanted); err != nil {
			return nil, false, err
		}
		var command topology.Command = declare
		if existing != nil {
			command = topology.ReviseQueue{Queue: *q}
		}
		if q.Exclusive {
			c.ownsQueues = true // set before apply, which may create the queue even if it fails; Close must then delete the queue
		}
		result, err := c.apply(ctx, command)
		if err == nil {
			s.warnOfArguments(arguments.Queue, q.Name, c.queueWarnings(q.Arguments, result.Queue))
		}
		// Another client may have created or deleted the queue since the lookup. With ReviseQueues, retry once in that case.
		raced := (errors.Is(err, topology.ErrNotFound) && existing != nil) || (errors.Is(err, topology.ErrPreconditionFailed) && existing == nil)
		if !raced || !revise || retried {
			return result.Queue, result.Created, aboutQueue(q.VHost, q.Name, s.explainRefusal(q, err))
		}
	}
}

// queueWarnings describes the probable mistakes in an accepted declaration of the queue stored.
func (c *Client) queueWarnings(declared topology.Arguments, stored *topology.Queue) []string {
	var ignored []string
	c.cfg.Definitions.View(func(t *topology.Topology) { ignored = arguments.QueueWarnings(t, stored) })
	return slices.Concat(arguments.Queue.Warnings(declared), arguments.Queue.Ineffective(stored.Arguments), arguments.IgnoredControls(stored, declared), ignored)
}

// compareQueue returns the queue's definition before and after the declaration. The first result is nil if the queue does not exist. Both
// results are the same pointer if the declaration changes nothing. compareQueue also converts q's arguments to their canonical form.
func (c *Client) compareQueue(ctx context.Context, q *topology.Queue, revise bool) (existing, wanted *topology.Queue, err error) {
	check := topology.CheckQueueEquivalent
	if c.cfg.RelaxedRedeclare {
		check = topology.CheckRelaxed
	}
	err = c.lookupQueue(ctx, q.Name, func(t *topology.Topology) (err error) {
		existing, wanted = t.LiveQueue(q.VHost, q.Name), q
		if err := prepareQueueArguments(t, q, existing); err != nil || existing == nil {
			return err
		}
		t.Complete(q)
		wanted, err = existing, check(existing, q)
		if relaxed := err == nil && c.cfg.RelaxedRedeclare && existing.Type() != q.Type(); revise && !relaxed {
			if wanted, err = topology.Revise(existing, q); err == nil && wanted != existing {
				err = arguments.CheckJobs(t, wanted)
			}
		}
		return err
	})
	return existing, wanted, err
}

// prepareQueueArguments converts and validates q's arguments. It converts nothing below cluster level 4, because an older node would not
// recognize the converted arguments when the client declares the queue again through that node.
func prepareQueueArguments(t *topology.Topology, q, existing *topology.Queue) error {
	var stored topology.Arguments
	if existing != nil {
		stored = existing.Arguments
	}
	if t.Level() >= level.Fourth {
		q.Arguments = arguments.Queue.Canonical(q.Arguments, stored)
	}
	return arguments.CheckDeclaration(t, q, existing)
}

// checkDeadLetterAccess checks the permissions that a new or changed queue needs for its dead letter exchange.
func (c *Client) checkDeadLetterAccess(q *topology.Queue) error {
	exchange, ok := q.Arguments["x-dead-letter-exchange"].(string)
	if !ok {
		return nil
	}
	if err := c.CheckQueueAccess(auth.Read, q.Name); err != nil {
		return err
	}
	return c.CheckExchangeAccess(auth.Write, exchange)
}

// DeclareTemporaryQueue creates an exclusive queue named "<prefix>-<random characters>". The client needs the configure permission. The
// result must not be changed.
func (s *Session) DeclareTemporaryQueue(ctx context.Context, prefix string) (*topology.Queue, error) {
	c, name := s.c, topology.CleanName(prefix)+"-"+RandomName()
	if err := c.RequireLease(ctx); err != nil {
		return nil, aboutQueue(s.vhost(), name, err)
	}
	if err := c.CheckQueueAccess(auth.Configure, name); err != nil {
		return nil, err
	}
	c.cfg.Stats.AddChurn(stats.QueueDeclared, 1)
	c.ownsQueues = true // set before apply, which may create the queue even if it fails; Close must then delete the queue
	result, err := c.apply(ctx, topology.DeclareQueue{ServerNamed: true, Queue: topology.Queue{
		VHost: s.vhost(), Name: name, User: c.identity.Name, Exclusive: true, Owner: c.Info.ID,
	}})
	return result.Queue, aboutQueue(s.vhost(), name, err)
}

// DeleteTemporaryQueue deletes a queue created by DeclareTemporaryQueue, without checking permissions.
// If the deletion fails, the queue is deleted when the connection ends.
func (s *Session) DeleteTemporaryQueue(ctx context.Context, q *topology.Queue) {
	if ctx.Err() != nil {
		return // the connection is ending, which deletes the queue anyway
	}
	if err := s.c.deleteLeftover(ctx, q, false); err != nil && !errors.Is(err, topology.ErrNotFound) {
		s.Logger().Warn("cannot delete a temporary queue; it remains until its connection ends", "queue", q.Name, "error", err)
	}
}

const (
	// cleanupTimeout limits a declare's wait for the removal of an old queue or exchange with the same name. After a node failure, the
	// removal starts only once the failure is detected, so the timeout must exceed the cluster's failure detection time.
	cleanupTimeout = 30 * time.Second
	// deletionPause is the time between attempts to declare a queue that is being deleted.
	deletionPause = 30 * time.Millisecond
)

// awaitCleanup waits up to cleanupTimeout for a pending removal of the named queue or exchange. await is the Cleanup method to call.
func (c *Client) awaitCleanup(ctx context.Context, await func(Cleanup, context.Context, string, string) error, name string) error {
	if c.cfg.Cleanup == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	return await(c.cfg.Cleanup, ctx, c.Info.VHost, name)
}

// expires reports whether the queue has a queue TTL, set by x-expires or by a policy.
func (c *Client) expires(q *topology.Queue) bool { return c.settings(q).Expires.Set }

// mayBeRemoved reports whether a declare should be retried because err suggests that the existing queue is about to be removed: the queue
// is being deleted, or its leader is unavailable. It returns false once the declare has run for cleanupTimeout.
func mayBeRemoved(err error, began time.Time) bool {
	return (errors.Is(err, leader.ErrDeleting) || errors.Is(err, leader.ErrUnavailable)) && time.Since(began) < cleanupTimeout
}

// stillLeased reports whether this node holds the metadata lease. If not, the node has lost contact with the majority, and retrying a
// failed declare is futile. It waits for the lease only for the time left of the declare attempt that began at attempt.
func (c *Client) stillLeased(ctx context.Context, attempt time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, attempt.Add(c.cfg.CallTimeout*9/10))
	defer cancel()
	return c.cfg.Lease.Await(ctx, time.Now()) == nil
}

// awaitDeletion pauses a declare that found its queue being deleted, and reports whether to retry. Once the deletion is complete, the retry
// creates a new queue. This race occurs when the only client of an auto-delete queue reconnects.
func (c *Client) awaitDeletion(ctx context.Context) bool {
	wait.Sleep(ctx, deletionPause)
	if ctx.Err() == nil {
		c.readBarrier(ctx) // best effort: the metadata lease already ensures that this node has every acknowledged change
	}
	return ctx.Err() == nil
}
