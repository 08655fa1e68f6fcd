package mqtt

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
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
	ticks := time.Tick(sysInterval)
	for {
		select {
		case <-s.wake:
			s.sendCurrent(ctx)
		case <-ticks:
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

// sysReadTimeout limits the wait for the number of retained messages, which another node may have to provide.
const sysReadTimeout = time.Second

// isSys reports whether a topic or filter belongs to $SYS. No other filter matches such a topic, because a leading wildcard never matches $.
func isSys(topic string) bool { return topic == "$SYS" || strings.HasPrefix(topic, "$SYS/") }

// sysValue is the payload of a $SYS topic.
type sysValue struct{ topic, payload string }

// readSys returns the wanted $SYS values, under Mosquitto's names. All counts cover only the connection's virtual host, so that a tenant
// learns nothing about the others. A value that is unavailable is left out.
func (c *conn) readSys(ctx context.Context, wanted func(topic string) bool) (values []sysValue) {
	add := func(name string, value any) {
		if topic := "$SYS/broker/" + name; wanted(topic) {
			values = append(values, sysValue{topic, fmt.Sprint(value)})
		}
	}
	s, n := c.server, c.counts
	add("version", "Warren version "+s.cluster.Version)
	add("uptime", fmt.Sprintf("%d seconds", time.Since(s.started)/time.Second))

	var offline int
	s.cluster.Store.Read(func(state *mqttstate.State) { offline = state.OfflineSessions(c.key.VHost) })
	connected := int(n.Connected.Load())
	add("clients/connected", connected)
	add("clients/active", connected)
	add("clients/disconnected", offline)
	add("clients/inactive", offline)
	add("clients/total", connected+offline)
	add("subscriptions/count", n.Subscriptions.Load())

	add("messages/received", n.Received.Packets.Load())
	add("messages/sent", n.Sent.Packets.Load())
	add("bytes/received", n.Received.Bytes.Load())
	add("bytes/sent", n.Sent.Bytes.Load())
	add("publish/messages/received", n.Received.Publishes.Load())
	add("publish/messages/sent", n.Sent.Publishes.Load())
	add("publish/messages/dropped", n.Dropped.Load())
	add("publish/bytes/received", n.Received.PayloadBytes.Load())
	add("publish/bytes/sent", n.Sent.PayloadBytes.Load())

	const retainedCount = "$SYS/broker/retained messages/count"
	if !wanted(retainedCount) {
		return values
	}
	ctx, cancel := context.WithTimeout(ctx, sysReadTimeout)
	defer cancel()
	page, err := c.readRetained(ctx, mqttstate.RetainedQuery{From: afterAllTopics, MaxMessages: 1})
	if err != nil {
		c.log(slog.LevelDebug, "cannot count the retained messages for $SYS", "error", err)
		return values
	}
	return append(values, sysValue{retainedCount, strconv.FormatUint(page.Total, 10)})
}
