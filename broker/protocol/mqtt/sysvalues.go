package mqtt

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
)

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
