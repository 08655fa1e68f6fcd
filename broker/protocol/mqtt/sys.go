package mqtt

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/topicfilter"
	"github.com/warrenmq/warren/internal/wait"
)

// sysInterval is how often a subscriber gets the $SYS values that have changed. It is Mosquitto's default.
const sysInterval = 10 * time.Second

var (
	errSysReadOnly = packet.Errorf(packet.NotAuthorized, "$SYS topics are read-only; use another topic")
	errSysShared   = packet.Errorf(packet.TopicFilterInvalid, "$SYS topics cannot have a shared subscription; subscribe without $share")
)

// sysSender sends $SYS values to one client, with QoS 0. It exists only while the client has a $SYS subscription. The values pass through
// no exchange or queue, so nothing is stored and no publisher can forge them.
type sysSender struct {
	box   *outbox
	wake  chan struct{}
	fresh map[string]bool   // the filters of new subscriptions that are owed the current values; guarded by outbox.mu
	sent  map[string]string // the last payload of each topic; used only by run
}

// startSys starts the sysSender if one is needed. The fresh subscriptions get the current values at once. The caller holds b.mu.
func (b *outbox) startSys(fresh []*subscription) {
	if b.subs.sys == 0 || b.closed {
		return
	}
	if b.sys == nil {
		b.sys = &sysSender{box: b, wake: make(chan struct{}, 1), fresh: make(map[string]bool), sent: make(map[string]string)}
		b.conn.spawn(b.sys.run)
	}
	for _, sub := range fresh {
		b.sys.fresh[sub.filter] = true
		wait.Signal(b.sys.wake)
	}
}

// sendSys sends the current $SYS values to new subscriptions, in place of retained messages.
func (b *outbox) sendSys(fresh []*subscription) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.startSys(fresh)
}

func (s *sysSender) run(ctx context.Context) {
	ticker := time.NewTicker(sysInterval)
	defer ticker.Stop()
	for {
		select {
		case <-s.wake:
			s.sendCurrent(ctx)
		case <-ticker.C:
			if !s.continues() {
				return
			}
			s.sendChanges(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// continues reports whether the client still has a $SYS subscription. If it has none, the sender must end.
func (s *sysSender) continues() bool {
	b := s.box
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.subs.sys == 0 {
		b.sys = nil
	}
	return b.sys != nil
}

// isSubscribed reports whether any subscription matches a topic.
func (s *sysSender) isSubscribed(topic string) bool {
	b := s.box
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.subs.match(&convert.Message{Topic: topic}, b.conn.key.ClientID).matched
}

// sendCurrent sends the fresh subscriptions their values, with the retain flag.
func (s *sysSender) sendCurrent(ctx context.Context) {
	b := s.box
	b.mu.Lock()
	fresh := s.fresh
	s.fresh = make(map[string]bool)
	b.mu.Unlock()
	values := b.conn.readSys(ctx, s.isSubscribed)
	b.mu.Lock()
	defer b.mu.Unlock()
	for filter := range fresh {
		sub := b.subs.find("", filter)
		if sub == nil {
			continue
		}
		for _, v := range values {
			if topicfilter.Match(sub.filter, v.topic) {
				s.send(v, grant{retain: true, ids: subscriptionIDs{first: sub.id}})
			}
		}
	}
}

func (s *sysSender) sendChanges(ctx context.Context) {
	b := s.box
	values := slices.DeleteFunc(b.conn.readSys(ctx, s.isSubscribed), func(v sysValue) bool { return s.sent[v.topic] == v.payload })
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, v := range values {
		if g := b.subs.match(&convert.Message{Topic: v.topic, Retain: true}, b.conn.key.ClientID); g.matched {
			s.send(v, g)
		}
	}
}

func (s *sysSender) send(v sysValue, g grant) {
	b := s.box
	it := publishItem(&convert.Message{Topic: v.topic, Payload: []byte(v.payload)}, g, b.conn.server.node.Clock)
	if !b.closed && b.enqueue(it, nil, time.Now()) {
		s.sent[v.topic] = v.payload
	}
}

// refuseSys drops a message that was published to $SYS. MQTT 3 cannot report that, and closing the connection would make the client resend
// the message forever, so an MQTT 3 client gets an ordinary acknowledgement.
func (c *conn) refuseSys(in *incoming) {
	c.denyPublish("publish", errSysReadOnly)
	switch {
	case in.QoS == 0:
	case c.version == packet.V5:
		c.acks.Confirmed([]uint64{in.tag}, errSysReadOnly)
	default:
		c.acks.Confirmed([]uint64{in.tag}, nil)
	}
}
