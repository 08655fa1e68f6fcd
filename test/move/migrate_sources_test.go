//go:build long

package move

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/migrate"
	"github.com/warrenmq/warren/test/cluster"
)

func TestMigrateHandlesUncountedMessagesOnEveryRabbitMQSetup(t *testing.T) {
	const noStatistics = "management_agent.disable_metrics_collector = true\n"
	for _, c := range []struct {
		name    string
		start   func(testing.TB, cluster.RabbitMQOptions) *Broker
		options cluster.RabbitMQOptions
	}{
		{"latest without statistics", RabbitMQWith, cluster.RabbitMQOptions{Config: noStatistics}},
		{"debian", DebianRabbitMQ, cluster.RabbitMQOptions{}},
		{"debian without statistics", DebianRabbitMQ, cluster.RabbitMQOptions{Config: noStatistics}},
		{"three nodes", RabbitMQWith, cluster.RabbitMQOptions{Size: 3, Discover: true}},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := &migration{t, c.start(t, c.options), Warren(t, cluster.Options{Size: 1}), "/", filepath.Join(t.TempDir(), "state")}
			migrateHiddenMessages(t, m)
			if c.options.Size > 1 {
				migrateFromOtherNodes(t, m)
			}
		})
	}
}

func wantOutcome(t *testing.T, r migrate.Result, name string, status migrate.Status, moved int64, note string) {
	t.Helper()
	if !slices.ContainsFunc(r.Queues, func(q migrate.QueueResult) bool {
		return q.Name == name && q.Status == status && q.Moved == moved && q.InWarren == moved && strings.Contains(q.Note, note)
	}) {
		t.Errorf("got %+v, want %s to be %s with %d moved and the note %q", r.Queues, name, status, moved, note)
	}
}

// connectTo connects to one source node and opens a channel in confirm mode. Queues declared on the channel live on that node.
func (m *migration) connectTo(node int) (*amqp.Connection, *amqp.Channel) {
	conn, err := amqp.Dial(m.rabbit.URIs(m.vhost)[node])
	check(m.t, err)
	m.t.Cleanup(func() { disconnect(conn) })
	ch, err := conn.Channel()
	check(m.t, err)
	check(m.t, ch.Confirm(false))
	return conn, ch
}

// declareWithTen declares a queue and publishes 10 empty messages, followed by the given messages.
func declareWithTen(t *testing.T, ch *amqp.Channel, name string, arguments amqp.Table, more ...amqp.Publishing) {
	t.Helper()
	_, err := ch.QueueDeclare(name, true, false, name == "exclusive", false, arguments)
	check(t, err)
	for _, p := range append(make([]amqp.Publishing, 10), more...) {
		confirm, err := ch.PublishWithDeferredConfirm("", name, false, false, p)
		if err != nil || !confirm.Wait() {
			t.Fatalf("the publish to %s failed: %v", name, err)
		}
	}
}

// migrateHiddenMessages starts a migration while RabbitMQ holds messages that it does not report. The AMQP message counts exclude these
// messages, and the statistics do not include them yet.
func migrateHiddenMessages(t *testing.T, m *migration) {
	conn, ch := m.connectTo(len(m.rabbit.Nodes) - 1)
	manyHeaders := amqp.Table{}
	for i := range 3000 {
		manyHeaders[fmt.Sprint(i)] = true
	}
	m.rabbit.Declare(m.vhost, "empty stream", amqp.Table{"x-queue-type": "stream"})
	declareWithTen(t, ch, "stream", amqp.Table{"x-queue-type": "stream"})
	declareWithTen(t, ch, "undecodable", nil, amqp.Publishing{Headers: manyHeaders})
	declareWithTen(t, ch, "exclusive", nil)
	for _, kind := range []string{"classic", "quorum"} {
		declareWithTen(t, ch, kind, amqp.Table{"x-queue-type": kind})
		_, _, err := ch.Get(kind, false)
		check(t, err)
	}
	declareWithTen(t, ch, "letters", amqp.Table{
		"x-queue-type": "quorum", "x-overflow": "reject-publish", "x-dead-letter-strategy": "at-least-once", "x-dead-letter-exchange": "amq.fanout",
	})
	d, _, err := ch.Get("letters", false)
	check(t, err)
	check(t, d.Reject(false))

	address := []string{"--from-amqp", "amqp://" + m.rabbit.Nodes[0].AMQP}
	result := m.finish(69, address...).Comparison
	wantOutcome(t, result, "classic", migrate.Incomplete, 9, "unacknowledged")
	wantOutcome(t, result, "quorum", migrate.Incomplete, 9, "unacknowledged")
	wantOutcome(t, result, "letters", migrate.Incomplete, 9, "pending dead letters")
	wantOutcome(t, result, "exclusive", migrate.Incomplete, 0, "exclusive")
	wantOutcome(t, result, "undecodable", migrate.Incomplete, 10, "refused by Warren")
	wantOutcome(t, result, "stream", migrate.Complete, 10, "")
	if result.Remaining != 14 {
		t.Errorf("got %+v, want 14 messages to remain", result)
	}

	for _, name := range []string{"letters", "undecodable", "exclusive"} {
		_, err := ch.QueueDelete(name, false, false, false)
		check(t, err)
	}
	check(t, conn.Close())
	result = m.finish(0, address...).Comparison
	for _, name := range []string{"classic", "quorum", "stream"} {
		wantOutcome(t, result, name, migrate.Complete, 10, "")
	}
}

// migrateFromOtherNodes migrates two streams with replicas on disjoint sets of nodes. It then migrates a classic queue whose node is down.
func migrateFromOtherNodes(t *testing.T, m *migration) {
	for node := range 2 {
		_, ch := m.connectTo(node)
		declareWithTen(t, ch, fmt.Sprint("local", node), amqp.Table{"x-queue-type": "stream", "x-initial-cluster-size": 1})
	}
	wantOutcome(t, m.finish(69).Comparison, "local1", migrate.Incomplete, 0, "a node that has a replica")
	wantOutcome(t, m.finish(0, "--from", "http://guest:guest@"+m.rabbit.Nodes[1].HTTP).Comparison, "local1", migrate.Complete, 10, "")

	m.rabbit.Crash(2)
	if queues := m.finish(69, "--queues", "^classic$").Comparison.Queues; len(queues) != 1 || !queues[0].Uncounted {
		t.Errorf("got %+v, want the length of the queue to be unknown", queues)
	}
}
