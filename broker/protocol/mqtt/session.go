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
	will, err := c.prepareWill(w)
	if err != nil {
		return false, err
	}
	if err := c.checkTakeover(ctx, will); err != nil {
		return false, err
	}
	if err := c.server.takeOver(ctx, c, c.settings.assignedID); err != nil {
		return false, err
	}
	stored, err := c.findSession(ctx) // look again, because the previous connection may have changed the session before it ended
	if err != nil {
		return false, err
	}
	if stored.lost {
		c.client.Logger().Warn("starting a new MQTT session, because the queue of the stored one was deleted", "client_id", c.key.ClientID)
	}
	c.session.cleanStart = stored.discard
	record, resumed, err := c.claimRecord(ctx, &stored, will)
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
func (c *conn) claimRecord(ctx context.Context, stored *storedSession, will *mqttstate.Will) (record *mqttstate.Session, resumed bool, err error) {
	if open, needed := c.openCommand(stored, will); needed {
		result, err := c.openRecord(ctx, open)
		return result.Session, result.Resumed, err
	}
	if stored.exists() {
		_, err = c.server.cluster.Store.Apply(ctx, mqttstate.Remove{Key: c.key})
	}
	return nil, false, err
}

// openCommand returns the command that claims the session record, and whether the session needs a record at CONNECT.
func (c *conn) openCommand(stored *storedSession, will *mqttstate.Will) (open mqttstate.Open, needed bool) {
	open = c.newOpen()
	open.CleanStart, open.Expiry, open.Will = stored.discard, c.settings.expiry, will
	return open, open.Expiry > 0 || will != nil || (stored.exists() && !stored.discard)
}

func (c *conn) newOpen() mqttstate.Open {
	return mqttstate.Open{Key: c.key, Connection: c.client.Info.ID, User: c.client.Info.User}
}

func (c *conn) openRecord(ctx context.Context, open mqttstate.Open) (mqttstate.Result, error) {
	result, err := c.server.cluster.Store.Apply(ctx, open)
	if err != nil {
		return result, err
	}
	c.session.generation, c.session.producer = result.Session.Generation, result.Session.Producer
	staleBelow, err := c.flows.resume(ctx, result.Session)
	c.acks.restore(result.Session, staleBelow, c.flows.loaded)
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
		s := sharedSubscription(share)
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
	stored, err := c.server.converter.Will(&will.Message, will.Retain, time.Now())
	if err == nil {
		err = c.server.checkLength(stored.RoutingKey, packet.TopicNameInvalid)
	}
	if err != nil {
		return nil, err
	}
	if !c.mayPublishWill() {
		c.session.dropWill = true
		return nil, nil
	}
	return will, nil
}

func (c *conn) mayPublishWill() bool {
	err := errSysReadOnly
	if !isSys(c.settings.willTopic) {
		err = c.checkTopic(auth.Write, c.settings.willTopic)
	}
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
	return unlessFenced(awaitAll(ctx, done, 1))
}

// unlessFenced returns nil for ErrFenced, and err otherwise. ErrFenced means that this connection no longer owns the session, so it is not
// responsible for the cleanup.
func unlessFenced(err error) error {
	if errors.Is(err, mqttstate.ErrFenced) {
		return nil
	}
	return err
}
