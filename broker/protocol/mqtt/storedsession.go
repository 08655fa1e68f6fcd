package mqtt

import (
	"context"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/mqttstate"
)

// storedSession is the state that a new connection finds for its client ID.
type storedSession struct {
	record *mqttstate.Session // may be nil
	queues []string           // see conn.storedQueues
	// lost means that the client wants to resume the session, but an operator or a policy deleted its queue, and with it the bindings that
	// store the subscriptions. If the session were resumed, the client would see Session Present and would not resubscribe.
	lost    bool
	discard bool // the client set Clean Start, or the session is lost
}

func (s *storedSession) exists() bool { return s.record != nil || len(s.queues) > 0 }

// endsWithConnection reports whether the record belongs to a clean session, which any takeover ends.
func (s *storedSession) endsWithConnection() bool { return s.record != nil && s.record.Expiry == 0 }

// findSession looks up the session of the client ID. It fails if the user may not use the session's queues.
func (c *conn) findSession(ctx context.Context) (s storedSession, err error) {
	store := c.server.cluster.Store
	ctx, cancel := c.client.CallContext(ctx)
	defer cancel()
	if err := store.Sync(ctx); err != nil {
		return s, err
	}
	store.Read(func(state *mqttstate.State) { s.record, _ = state.Session(c.key) })
	s.queues = c.storedQueues(s.record)
	if !c.settings.cleanStart {
		s.lost = s.record != nil && s.record.HasQueue && c.durableQueue(mqttstate.QueueName(c.key.ClientID)) == nil
		err = c.checkQueues(auth.Read, s.queues)
	}
	s.discard = c.settings.cleanStart || s.lost
	shortens := c.settings.expiry == 0 || (s.record != nil && c.settings.expiry < min(s.record.Expiry, c.server.cfg.MaxSessionExpiry))
	if err == nil && (s.discard || shortens || s.endsWithConnection()) {
		err = c.checkQueues(auth.Configure, s.queues)
	}
	return s, err
}

// checkTakeover runs every check that could refuse the client after the takeover, so that a refused client disconnects no other client.
// It changes nothing. The steps that follow the takeover repeat the checks, because the state can change in between.
func (c *conn) checkTakeover(ctx context.Context, will *mqttstate.Will) error {
	stored, err := c.findSession(ctx)
	if err != nil {
		return err
	}
	if q := c.server.findQueue(c.key.VHost, mqttstate.QueueName(c.key.ClientID)); q != nil && q.Exclusive { // the takeover deletes a clean session's queue
		if err := c.client.CheckQueueAccess(auth.Configure, q.Name); err != nil {
			return err
		}
	}
	if !stored.discard && !stored.endsWithConnection() {
		if err := c.checkResume(ctx, &stored); err != nil {
			return err
		}
	}
	if open, needed := c.openCommand(&stored, will); needed && c.server.cluster.CheckOpen != nil {
		return c.server.cluster.CheckOpen(open)
	}
	return nil
}

// checkResume checks the permissions and the memory that conn.resume needs.
func (c *conn) checkResume(ctx context.Context, stored *storedSession) error {
	own := mqttstate.QueueName(c.key.ClientID)
	for _, s := range c.storedSubscriptions(own, 1) {
		if err := c.checkSubscription(s, auth.Read); err != nil {
			return err
		}
	}
	needsOwn := c.durableQueue(own) != nil
	if imported := c.durableQueue(qos0QueueName(c.key.ClientID)); imported != nil {
		needsOwn = true
		for _, s := range c.storedSubscriptions(imported.Name, 0) {
			if err := c.checkSubscription(s, auth.Write, auth.Read); err != nil {
				return err
			}
		}
	}
	var shares []mqttstate.Share
	if stored.record != nil {
		shares = stored.record.Shares
	}
	for _, share := range shares {
		s := sharedSubscription(share)
		needsOwn = needsOwn || s.options.QoS() == 2
		if err := c.checkSubscription(s, auth.Write, auth.Read); err != nil { // the queue is bound again, which needs write permission
			return err
		}
		if err := c.checkSource(ctx, mqttstate.ShareQueueName(s.share, s.filter)); err != nil {
			return err
		}
	}
	if needsOwn {
		return c.checkSource(ctx, own)
	}
	return nil
}

// checkSource checks that the client could consume from a queue, after declaring it if it is missing.
func (c *conn) checkSource(ctx context.Context, name string) error {
	if c.durableQueue(name) != nil {
		return c.core.CheckConsume(ctx, name, core.ConsumeOptions{Tag: consumerTag, Prefetch: c.settings.window})
	}
	if err := c.client.CheckQueueAccess(auth.Configure, name); err != nil {
		return err
	}
	return c.client.CheckQueueAccess(auth.Read, name)
}
