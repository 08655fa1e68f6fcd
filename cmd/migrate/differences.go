package migrate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/control"
)

// olderThan compares the version of a RabbitMQ source. It is false for Warren and for an unreadable version.
func (b *broker) olderThan(major, minor int) bool {
	version := make([]int, 2)
	_, err := fmt.Sscanf(b.overview.Version, "%d.%d", &version[0], &version[1])
	return err == nil && !b.isWarren() && slices.Compare(version, []int{major, minor}) < 0
}

// describeDefinitions reports differences that the import does not warn of, because they depend on the source.
func (m *Migration) describeDefinitions(imported file, after *topology.Topology) {
	for _, e := range imported.entries("parameters") {
		if component := e.String("component"); component == "shovel" || component == "federation-upstream" {
			m.Plan.add(Differs, fmt.Sprintf("%s %q in vhost %q", component, e.String("name"), e.String("vhost")),
				"is imported paused; stop it at the source, then run resume_"+strings.ReplaceAll(component, "-", "_"))
		}
	}
	for _, e := range imported.entries("exchanges") {
		if e.String("type") == "x-recent-history" {
			m.Plan.add(Differs, fmt.Sprintf("exchange %q in vhost %q", e.String("name"), e.String("vhost")), "starts with an empty history")
		}
	}
	for _, e := range imported.entries("queues") {
		q := after.Queue(e.String("vhost"), e.String("name"))
		if q == nil {
			continue
		}
		s, object := after.Settings(q), queueName{q.VHost, q.Name}.String()
		if q.Durable && q.Type() == "classic" && !m.source.isWarren() {
			m.Plan.add(Differs, object, "is replicated in Warren, and stores non-persistent messages on disk too; plan disk space for 3 copies")
		}
		if !s.Quorum || !s.DeliveryLimit.Set {
			continue
		}
		if m.source.olderThan(4, 0) && s.DeliveryLimit.N == defaultDeliveryLimit {
			m.Plan.add(Differs, object, "has a delivery limit of 20 in Warren, and RabbitMQ 3 has none by default; add a dead-letter exchange, or set delivery-limit to -1")
		}
		if m.source.olderThan(4, 3) {
			m.Plan.add(Differs, object, "basic.nack with requeue does not count toward the delivery limit by default; "+
				"if consumers rely on that to drop poison messages, set delivery_count_semantics = 4.2")
		}
	}
}

const defaultDeliveryLimit = 20

// describeClients reports the protocols that Warren does not serve, and those whose messages change when they are moved.
func (m *Migration) describeClients(ctx context.Context) error {
	seen := make(map[string]bool)
	for _, l := range m.source.overview.Listeners {
		if seen[l.Protocol] {
			continue
		}
		seen[l.Protocol] = true
		object := l.Protocol + " listener"
		served := slices.ContainsFunc(m.target.overview.Listeners, func(t listener) bool { return t.Protocol == l.Protocol })
		isMQTT := strings.Contains(l.Protocol, "mqtt")
		switch {
		case strings.HasPrefix(l.Protocol, "stream"):
			m.Plan.add(Differs, object, "Warren does not support the stream protocol; read streams over AMQP 0-9-1")
		case !served && (isMQTT || strings.Contains(l.Protocol, "stomp") || l.Protocol == "amqp/ssl"):
			m.Plan.add(Differs, object, "Warren has no such listener; configure it before you move its clients")
		}
		if isMQTT {
			m.Plan.add(Differs, object, "retained MQTT messages are not migrated; publish them again")
		}
	}
	var connections []struct{ Name, VHost, Protocol string }
	if err := m.source.get(ctx, control.Path("connections")+"?columns=name,vhost,protocol", &connections); err != nil {
		return err
	}
	for _, c := range connections {
		if strings.Contains(c.Protocol, "AMQP 1") && (m.cfg.VHost == "" || c.VHost == m.cfg.VHost) {
			m.Plan.add(Differs, fmt.Sprintf("connection %q", c.Name), "uses AMQP 1.0; messages are moved over AMQP 0-9-1, so the source converts "+
				"AMQP 1.0 messages and drops fields such as subject and to; let consumers drain the queues whose messages must stay unchanged")
		}
	}
	return nil
}

// describeQueue reports what moving a queue's messages will do. existing is the queue in Warren before the import.
func (m *Migration) describeQueue(j *job, existing listedQueue) {
	add := func(kind Kind, applies bool, text string) {
		if applies {
			m.Plan.add(kind, j.String(), text)
		}
	}
	q, s := j.listed, &j.atTarget
	add(Differs, q.Consumers > 0 && !j.isStream(), "has consumers at the source; they compete with the migration, and their unacknowledged messages are not moved")
	add(NotMoved, s.Deduplication.Enabled() && m.targetDropsDuplicates(), errDeduplicates.Error())
	if q.Messages == 0 {
		return
	}
	add(NotMoved, j.atSource.SingleActive && q.Consumers > 0, errActiveConsumer.Error())
	add(NotMoved, !j.isStream() && m.risksDeliveryLimit(j), deliveryLimitProblem)
	add(NotMoved, !s.Stream && (exceeds(s.MaxLength, q.Messages+existing.Messages) || exceeds(s.MaxLengthBytes, q.ReadyBytes+existing.ReadyBytes)),
		"its messages exceed its length limit in Warren; those that do not fit stay at the source")
	add(Differs, j.isStream(), "is a stream, so its messages are copied and stay at the source; offsets and arrival times start over, and stored consumer offsets are not migrated")
	add(Differs, j.isStream() && existing.Messages > 0 && !m.Plan.Resumed, "is not empty in Warren; messages that were copied with another state file are copied again")
	add(Differs, !j.isStream() && existing.Messages > 0, "already has messages in Warren; moved messages are queued behind them")
	add(Differs, s.MessageTTL.Set, "has a message TTL, which starts over for each moved message")
	add(Differs, s.Expires.Set, "expires when it is unused, together with the moved messages; connect its consumers to Warren in time")
}

func exceeds(limit queue.Limit, n int64) bool { return limit.Set && n > limit.N }
