package migrate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/control"
)

// olderThan reports whether the broker runs a RabbitMQ version older than major.minor. It returns false if the version is unparsable.
func (b *broker) olderThan(major, minor int) bool {
	version := make([]int, 2)
	_, err := fmt.Sscanf(b.overview.Version, "%d.%d", &version[0], &version[1])
	return err == nil && !b.isWarren() && slices.Compare(version, []int{major, minor}) < 0
}

// describeDefinitions reports the behavior differences that depend on the source broker. Warren's import cannot detect these differences.
func (m *Migration) describeDefinitions(imported file, after *topology.Topology) {
	for _, e := range imported.entries("parameters") {
		m.describeLink(e)
	}
	for _, e := range imported.entries("exchanges") {
		if text := exchangeDifferences[e.String("type")]; text != "" {
			m.Plan.add(Differs, objectName("exchange", e), text)
		}
	}
	for _, e := range imported.entries("queues") {
		q := after.Queue(e.String("vhost"), e.String("name"))
		if q == nil {
			continue
		}
		s, object := after.Settings(q), queueName{q.VHost, q.Name}.String()
		if q.Durable && q.Type() == "classic" && !m.source.isWarren() {
			m.Plan.add(Differs, object, "is replicated in Warren, and stores non-persistent messages on disk too; plan disk space for one copy per replica")
		}
		if s.Deduplication.Enabled() && !s.UniqueJobs { // moved jobs bring their IDs with them
			m.Plan.add(Differs, object, forgetsIDs)
		}
		if strings.HasPrefix(q.Name, "federation: ") {
			m.Plan.add(Differs, object, "collects messages for a federation downstream, and does so in Warren too; point the downstream at Warren "+
				"only after this queue's messages are moved, because a RabbitMQ link deletes its old queue when it stops")
		}
		if s.Quorum && m.source.olderThan(4, 3) {
			m.Plan.add(Differs, object, "delivers strictly by priority in Warren, which also reorders moved messages that have different priorities")
		}
		if !s.Quorum || !s.DeliveryLimit.Set {
			continue
		}
		if m.source.olderThan(4, 0) && s.DeliveryLimit.N == defaultDeliveryLimit {
			m.Plan.add(Differs, object,
				"has a delivery limit of 20 in Warren, and RabbitMQ 3 has none by default; add a dead-letter exchange, or set delivery-limit to -1")
		}
		if m.source.olderThan(4, 3) {
			m.Plan.add(Differs, object, "basic.nack with requeue does not count toward the delivery limit by default; "+
				"if consumers rely on that to drop poison messages, set delivery_count_semantics = 4.2")
		}
	}
}

const (
	defaultDeliveryLimit = 20

	forgetsIDs = "does not know the deduplication IDs that the source has seen, so it can accept one more copy of such a message"
)

// exchangeDifferences lists the exchange types whose state cannot be read from the source.
var exchangeDifferences = map[string]string{
	"x-recent-history":        "starts with an empty history",
	"x-message-deduplication": forgetsIDs,
}

func objectName(kind string, e spec.Object) string {
	return fmt.Sprintf("%s %q in vhost %q", kind, e.String("name"), e.String("vhost"))
}

// describeLink tells the operator how to switch a shovel or federation upstream to Warren without losing messages. A link that reads from
// an exchange misses everything published before its first start, so Warren's link must start before the source's link stops.
func (m *Migration) describeLink(e spec.Object) {
	const overlap = "wait until it runs in Warren and has caught up at the source, remove it at the source, and migrate again; " +
		"messages from an exchange arrive twice while both run, but are lost if you stop the source's link first"
	component, value := e.String("component"), spec.ObjectOf(e["value"])
	add := func(text string) { m.Plan.add(Differs, objectName(component, e), text) }
	switch {
	case component == "federation-upstream":
		add("is imported paused; first run resume_federation_upstream, then " + overlap)
	case component != "shovel":
	case value["src-exchange"] != nil || forward.IsExchangeAddress(value.String("src-address")):
		add("is imported paused; first run resume_shovel, then " + overlap)
	default:
		add("is imported paused; stop it at the source, then run resume_shovel; " +
			"if it reads a stream, set its x-stream-offset first, because its position is not migrated")
	}
}

// describeRouting reports objects that route differently in Warren, whether or not this run imports them.
func (m *Migration) describeRouting(selected file) {
	for _, e := range selected.entries("exchanges") {
		kind := e.String("type")
		if (kind == "x-consistent-hash" && m.source.level < level.Fourth) || (kind == "x-modulus-hash" && !m.source.isWarren()) {
			m.Plan.add(Differs, objectName("exchange", e), "assigns most keys to other queues in Warren, while moved messages stay in their queues; "+
				"if the order per key matters, let consumers empty its queues before publishers start in Warren")
		}
	}
	for _, e := range selected.entries("queues") {
		if name := e.String("name"); strings.HasPrefix(name, "mqtt-subscription-") && !m.source.isWarren() {
			m.Plan.add(Differs, objectName("queue", e), "is an MQTT session; its filters that contain a dot or * stop matching until the client subscribes again, "+
				"although Warren reports the session as present")
			if strings.HasSuffix(name, "qos0") {
				m.Plan.add(Differs, objectName("queue", e), "holds an MQTT session's QoS 0 messages, which Warren deletes when the client first connects; "+
					"if they matter, let the client receive them from the source")
			}
		}
	}
}

// pluginDifferences lists the plugins that keep settings or state outside the definitions.
var pluginDifferences = map[string]string{
	"rabbitmq_auth_backend_http":   externalLogins,
	"rabbitmq_auth_backend_ldap":   externalLogins,
	"rabbitmq_auth_backend_oauth2": externalLogins,
	"rabbitmq_auth_mechanism_ssl":  externalLogins,
	"rabbitmq_event_exchange":      "must also be enabled in Warren, or its consumers get no events",
	"rabbitmq_message_timestamp":   "has no effect in Warren; configure the timestamp interceptor instead",
	"rabbitmq_sharding":            "Warren does not shard queues; consume from each imported shard by its own name",
	"rabbitmq_shovel":              "static shovels in advanced.config are not migrated; define them as dynamic shovels",
	"rabbitmq_tracing":             "traces are not migrated, and Warren writes no trace files",
}

const externalLogins = "its settings are not migrated; configure the same logins in Warren before you move the clients"

func (m *Migration) describePlugins(ctx context.Context) error {
	if m.source.isWarren() {
		return nil
	}
	var nodes []struct{ Applications []struct{ Name string } }
	if err := m.source.get(ctx, control.Path("nodes")+"?columns=name,applications", &nodes); err != nil { // without the "name" column, RabbitMQ may return [] instead of an object
		return err
	}
	seen := make(map[string]bool)
	for _, node := range nodes {
		for _, plugin := range node.Applications {
			if text := pluginDifferences[plugin.Name]; text != "" && !seen[plugin.Name] {
				m.Plan.add(Differs, "plugin "+plugin.Name, text)
			}
			seen[plugin.Name] = true
		}
	}
	if len(seen) == 0 { // the source lists no plugins if its statistics are disabled
		m.Plan.add(Differs, "the source", "does not list its plugins; check for external logins, static shovels and retained MQTT messages, which are not migrated")
	}
	return nil
}

// describeClients reports the listeners that the Warren cluster lacks, and the plugins that need attention.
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
		if !served && (isMQTT || strings.Contains(l.Protocol, "stomp") || strings.HasPrefix(l.Protocol, "stream") || l.Protocol == "amqp/ssl") {
			m.Plan.add(Differs, object, "Warren has no such listener; configure it before you move its clients")
		}
		if isMQTT {
			m.Plan.add(Differs, object, "retained MQTT messages are not migrated; publish them again")
			m.Plan.add(Differs, object, "moved MQTT 5 messages lose their payload format indicator, and the order and repeated names of their user properties")
		}
	}
	return m.describePlugins(ctx)
}

// describeQueue reports the effects of moving a queue's messages. The last argument is the queue's state in Warren before the import.
func (m *Migration) describeQueue(j *job, existing listedQueue) {
	add := func(kind Kind, applies bool, text string) {
		if applies {
			m.Plan.add(kind, j.String(), text)
		}
	}
	if j.overStreamProtocol {
		m.describeCopy(j, existing)
		return
	}
	q, s := j.listed, &j.atTarget
	add(Differs, q.Consumers > 0 && !j.isStream(), "has consumers at the source; they compete with the migration, and their unacknowledged messages are not moved")
	add(NotMoved, s.Deduplication.Enabled() && m.targetDropsDuplicates(), errDeduplicates.Error())
	// The source's counts can be seconds old, so report message conversion even for a queue that seems empty.
	add(Differs, m.conversion(j) != "", m.conversion(j))
	add(Differs, m.readsTwice(j) && q.Type == "quorum" && !m.source.isWarren(), "its requeued messages can change their order after repeated interruptions, "+
		"or if the source cannot convert one of them to AMQP 1.0, such as one with a decimal header; --no-amqp10 avoids that")
	add(Differs, j.raise != nil, "gets an operator policy or a policy "+temporaryPrefix+"* at the source until it is empty, "+
		"which raises its delivery limit so that no requeue drops a message")
	add(Differs, m.sourceDeliveryLimit(j) >= 0 && (!m.source.olderThan(4, 0) || j.atSource.DeliveryLimit.N != defaultDeliveryLimit),
		"has a delivery limit that this command cannot raise; a message at that limit is saved beside the state file until Warren confirms it, "+
			"but the source drops or dead-letters it if the connection ends before it is saved; if a policy sets the limit, change it to -1 first")
	add(Differs, !j.isStream(), "moved messages lose their redelivered flag, delivery count and BCC keys, and their expiration starts over")
	add(Differs, true, "the name of a message's exchange moves to the header "+exchangeHeader+
		", and AMQP 1.0 consumers may find its dead-letter history in x-death instead of x-opt-deaths, and the former TTL of a dead letter only there")
	add(Differs, j.isStream(), "is a stream, so its messages are copied and stay at the source; "+
		"offsets and arrival times start over, and compressed messages, stored consumer offsets and publisher sequences are not migrated; "+
		"it is read over AMQP instead of the stream protocol, because "+j.overAMQP)
	add(Differs, s.MessageTTL.Set, "has a message TTL, which starts over for each moved message")
	add(Differs, s.Expires.Set, "expires when it is unused, together with the moved messages; connect its consumers to Warren in time")
	if q.Messages == 0 {
		return
	}
	add(NotMoved, j.atSource.SingleActive && q.Consumers > 0, errActiveConsumer.Error())
	add(NotMoved, !j.isStream() && m.risksDeliveryLimit(j), deliveryLimitProblem)
	add(NotMoved, !s.Stream && (exceeds(s.MaxLength, q.Messages+existing.Messages) || exceeds(s.MaxLengthBytes, q.ReadyBytes+existing.ReadyBytes)),
		"its messages exceed its length limit in Warren; those that do not fit stay at the source")
	add(Differs, j.isStream() && existing.Messages > 0 && !m.Plan.Resumed,
		"is not empty in Warren; messages that were copied with another state file are copied again")
	add(Differs, !j.isStream() && existing.Messages > 0, "already has messages in Warren; moved messages are queued behind them")
}

func exceeds(limit queue.Limit, n int64) bool { return limit.Set && n > limit.N }
