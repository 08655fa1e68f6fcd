package mqtt

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// willTimeout limits how long a new connection waits until the previous connection's will message is published.
const willTimeout = 2 * time.Second

// session is a connection's state for the MQTT session that it owns.
type session struct {
	// generation is the fencing token for updates to the session record, or 0 if there is no record. It is set before any background task
	// reads it.
	generation uint64
	durable    bool // whether the state is replicated; true if the session was resumed or outlives the connection
	producer   queue.ProducerID
	cleanStart bool // the client set Clean Start, or the stored session has lost its queue

	// Cleanup state. Used only by the connection's goroutine.
	dropWill    bool
	finalExpiry *uint32 // the session expiry interval sent in DISCONNECT, if any
}

// qos0QueueName returns RabbitMQ's queue name for a client's QoS 0 subscriptions. The queue exists only if imported from RabbitMQ.
func qos0QueueName(clientID string) string { return "mqtt-subscription-" + clientID + "qos0" }

// durableQueue returns the named queue, or nil if it is missing or exclusive. An exclusive queue cannot hold a stored session.
func (c *conn) durableQueue(name string) *topology.Queue {
	if q := c.server.findQueue(c.key.VHost, name); q != nil && !q.Exclusive {
		return q
	}
	return nil
}

// openSession takes over the client ID and then resumes or discards the stored session. It reports whether a session was resumed.
func (c *conn) openSession(ctx context.Context, w *packet.Will) (present bool, err error) {
	c.session.cleanStart = c.settings.cleanStart
	will, err := c.prepareWill(w)
	if err != nil {
		return false, err
	}
	if _, err := c.findSession(ctx); err != nil { // called only for its permission check, so that an unauthorized client cannot disconnect the session's owner
		return false, err
	}
	if err := c.server.takeOver(ctx, c, c.settings.assignedID); err != nil {
		return false, err
	}
	stored, err := c.findSession(ctx)
	if err == nil && !c.session.cleanStart && c.queueIsLost() {
		c.client.Logger().Warn("starting a new MQTT session, because the queue of the stored one was deleted", "client_id", c.key.ClientID)
		c.session.cleanStart = true
		stored, err = c.findSession(ctx)
	}
	if err != nil {
		return false, err
	}
	record, resumed, err := c.claimRecord(ctx, stored, will)
	if err != nil {
		return false, err
	}
	imported := c.durableQueue(qos0QueueName(c.key.ClientID))
	if c.session.cleanStart || record == nil {
		c.session.durable = c.settings.expiry > 0
		if imported != nil {
			return false, c.server.deleteQueue(ctx, imported)
		}
		return false, nil
	}
	present = resumed || imported != nil || c.durableQueue(mqttstate.QueueName(c.key.ClientID)) != nil
	c.session.durable = present || c.settings.expiry > 0
	if !present {
		return false, nil
	}
	return true, c.resume(ctx, record, imported)
}

// findSession reports whether a session record or queue exists for the client ID. It fails if the user may not use the session's queues.
func (c *conn) findSession(ctx context.Context) (stored bool, err error) {
	store := c.server.cluster.Store
	ctx, cancel := c.client.CallContext(ctx)
	defer cancel()
	if err := store.Sync(ctx); err != nil {
		return false, err
	}
	var record *mqttstate.Session
	store.Read(func(s *mqttstate.State) { record, _ = s.Session(c.key) })
	queues := c.storedQueues(record)
	if !c.session.cleanStart {
		err = c.checkQueues(auth.Read, queues)
	}
	if err == nil && c.shortens(record) {
		err = c.checkQueues(auth.Configure, queues)
	}
	return record != nil || len(queues) > 0, err
}

// queueIsLost reports whether an operator or a policy deleted the session's queue, and with it the bindings that store the subscriptions.
// Such a session must not be resumed, because the client would see Session Present and would not resubscribe.
func (c *conn) queueIsLost() bool {
	var record *mqttstate.Session
	c.server.cluster.Store.Read(func(s *mqttstate.State) { record, _ = s.Session(c.key) })
	return record != nil && record.HasQueue && c.durableQueue(mqttstate.QueueName(c.key.ClientID)) == nil
}

// shortens reports whether the connection's settings would end a stored session or lower its expiry. The record may be nil.
func (c *conn) shortens(record *mqttstate.Session) bool {
	s := &c.settings
	return c.session.cleanStart || s.expiry == 0 || (record != nil && s.expiry < min(record.Expiry, c.server.cfg.MaxSessionExpiry))
}

// storedQueues lists the queues that may be deleted when the session ends. The record may be nil.
func (c *conn) storedQueues(record *mqttstate.Session) (names []string) {
	for _, name := range [...]string{mqttstate.QueueName(c.key.ClientID), qos0QueueName(c.key.ClientID)} {
		if c.durableQueue(name) != nil {
			names = append(names, name)
		}
	}
	if record != nil {
		for _, share := range record.Shares {
			names = append(names, mqttstate.ShareQueueName(share.Name, share.Filter))
		}
	}
	return names
}

// claimRecord makes this connection the owner of the session record. If no record is needed, it removes any old one and returns nil.
func (c *conn) claimRecord(ctx context.Context, stored bool, will *mqttstate.Will) (record *mqttstate.Session, resumed bool, err error) {
	s := &c.settings
	if s.expiry > 0 || will != nil || (stored && !c.session.cleanStart) {
		result, err := c.openRecord(ctx, mqttstate.Open{CleanStart: c.session.cleanStart, Expiry: s.expiry, Will: will})
		return result.Session, result.Resumed, err
	}
	if stored {
		_, err = c.server.cluster.Store.Apply(ctx, mqttstate.Remove{Key: c.key})
	}
	return nil, false, err
}

func (c *conn) openRecord(ctx context.Context, open mqttstate.Open) (mqttstate.Result, error) {
	open.Key, open.Connection, open.User = c.key, c.client.Info.ID, c.client.Info.User
	result, err := c.server.cluster.Store.Apply(ctx, open)
	if err != nil {
		return result, err
	}
	c.session.generation, c.session.producer = result.Session.Generation, result.Session.Producer
	staleBelow, err := c.flows.resume(ctx, result.Session)
	c.acks.restore(result.Session, staleBelow)
	return result, err
}

// resume restores the subscriptions and the messages in flight. The last argument is a QoS 0 queue imported from RabbitMQ, or nil.
func (c *conn) resume(ctx context.Context, record *mqttstate.Session, imported *topology.Queue) error {
	if imported != nil {
		if err := c.mergeQoS0Queue(ctx, imported); err != nil {
			return err
		}
	}
	if q := c.durableQueue(mqttstate.QueueName(c.key.ClientID)); q != nil {
		if !record.HasQueue { // the queue was imported, or the previous connection ended before recording it
			if err := c.update(ctx, mqttstate.Update{HasQueue: true}); err != nil {
				return err
			}
		}
		if err := c.openQueue(ctx, q.Name, record); err != nil {
			return err
		}
		for _, s := range c.storedSubscriptions(q.Name, 1) {
			c.box.put(s)
		}
	}
	for _, share := range record.Shares {
		s := &subscription{share: share.Name, filter: share.Filter, options: packet.Options(share.Options), id: share.ID, queued: true}
		if err := c.openShare(ctx, s); err != nil {
			return err
		}
		c.box.put(s)
	}
	if err := c.checkSubscriptions(); err != nil {
		return err
	}
	return c.box.restoreReplay(record.Replay)
}

// update changes the session's record. Changes to QoS flows must use c.flows instead.
func (c *conn) update(ctx context.Context, u mqttstate.Update) error {
	u.Key, u.Generation = c.key, c.session.generation
	_, err := c.server.cluster.Store.Apply(ctx, u)
	return err
}

// submit updates the session record without waiting for the commit. A failure closes the connection.
func (c *conn) submit(u mqttstate.Update) {
	u.Key, u.Generation = c.key, c.session.generation
	c.server.cluster.Store.Submit(u, func(_ mqttstate.Result, err error) { c.stopOnError(err) })
}

// prepareWill converts w to its stored form. It returns nil if w is nil or the user lacks permission to publish it.
func (c *conn) prepareWill(w *packet.Will) (*mqttstate.Will, error) {
	if w == nil {
		return nil, nil
	}
	will := &mqttstate.Will{
		Retain: w.Retain, Delay: w.Properties.Number(packet.WillDelay, 0), InternalUser: c.client.Identity().Internal(),
		Message: mqttstate.Message{
			Topic: w.Topic, QoS: w.QoS, Payload: bytes.Clone(w.Payload), Properties: convert.Forwarded(nil, w.Properties), ClientID: c.key.ClientID,
		},
	}
	if expiry, ok := w.Properties.Find(packet.MessageExpiry); ok {
		will.Expiry = max(1, expiry.Number) // 0 would mean no expiry
	}
	if _, err := c.server.converter.Will(&will.Message, will.Retain, time.Now()); err != nil {
		return nil, err
	}
	if !c.mayPublishWill() {
		c.session.dropWill = true
		return nil, nil
	}
	return will, nil
}

func (c *conn) mayPublishWill() bool {
	err := c.checkTopic(auth.Write, c.settings.willTopic)
	if err != nil {
		c.deny("will", err)
	}
	return err == nil
}

// dropRevokedWill removes the will message from the session record if the user has lost permission to publish it. This cannot be left to
// closeSession, which never runs if this node fails. The cluster would then trigger the will and might store it as a retained message.
func (c *conn) dropRevokedWill() {
	s := &c.session
	if s.generation == 0 || s.dropWill || c.settings.willTopic == "" || c.mayPublishWill() {
		return
	}
	s.dropWill = true
	c.submit(mqttstate.Update{DropWill: true})
}

func (c *conn) awaitWills(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, willTimeout)
	defer cancel()
	if err := c.server.cluster.Store.AwaitWills(ctx, c.key); err != nil {
		c.client.Logger().Debug("accepting an MQTT client whose previous will is not published yet", "client_id", c.key.ClientID, "error", err)
	}
}

// closeSession records that the client has disconnected, which triggers its will. If ctx ends first, the Store still retries the command.
func (c *conn) closeSession(ctx context.Context) error {
	s := &c.session
	if s.generation == 0 {
		return nil
	}
	drop := s.dropWill || (c.settings.willTopic != "" && !c.mayPublishWill())
	done := make(chan error, 1)
	c.server.cluster.Store.Submit(mqttstate.Close{Key: c.key, Generation: s.generation, DropWill: drop, Expiry: s.finalExpiry},
		func(_ mqttstate.Result, err error) { done <- err })
	select {
	case err := <-done:
		return unlessFenced(err)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// unlessFenced returns nil for ErrFenced, and err otherwise. ErrFenced means that this connection no longer owns the session, so it is not
// responsible for the cleanup.
func unlessFenced(err error) error {
	if errors.Is(err, mqttstate.ErrFenced) {
		return nil
	}
	return err
}
