//go:build long

package move

import (
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/migrate"
	"github.com/warrenmq/warren/test/cluster"
)

// RabbitMQ reports zero messages for a leaderless quorum queue or stream. The migration must report such a queue as incomplete.
func TestMigrateDoesNotTreatLeaderlessQueueAsEmpty(t *testing.T) {
	rabbit := RabbitMQWith(t, cluster.RabbitMQOptions{Size: 3, Discover: true})
	m := &migration{t, rabbit, Warren(t, cluster.Options{Size: 1}), "/", filepath.Join(t.TempDir(), "state")}
	conn, err := amqp.Dial(rabbit.URIs(m.vhost)[2])
	check(t, err)
	ch, err := conn.Channel()
	check(t, err)
	_, err = ch.QueueDeclare("q0", true, false, false, false, amqp.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": 1})
	check(t, err)
	_, err = ch.QueueDeclare("stream", true, false, false, false, amqp.Table{"x-queue-type": "stream", "x-initial-cluster-size": 1})
	check(t, err)
	check(t, conn.Close())
	rabbit.Declare(m.vhost, "q1", amqp.Table{"x-queue-type": "quorum"})
	ledgers := []*Ledger{NewLedger(t), NewLedger(t)}
	ledgers[0].Publish(rabbit, Route{m.vhost, "", "q0"}, 100)
	ledgers[1].Publish(rabbit, Route{m.vhost, "", "q1"}, 100)
	NewLedger(t).Publish(rabbit, Route{m.vhost, "", "stream"}, 100)

	check(t, rabbit.Nodes[2].Stop(t.Context())) // q0 and the stream lose their only replica; q1 loses one of three
	queues := m.finish(69).Comparison.Queues
	if len(queues) != 3 || queues[0].Status != migrate.Incomplete || !strings.Contains(queues[0].Note, "no leader") ||
		queues[1].Status != migrate.Complete || queues[1].Moved != 100 || queues[2].Status != migrate.Incomplete || !strings.Contains(queues[2].Note, "no leader") {
		t.Errorf("got %+v, want q0 and the stream to have no leader, and q1 to be moved", queues)
	}
	rabbit.Restart()
	Eventually(t, func() error { // RabbitMQ serves a stream consumer only from a local replica, so retry until this node's replica has started
		conn, err := amqp.Dial(rabbit.URIs(m.vhost)[2])
		check(t, err)
		defer disconnect(conn)
		ch, err := conn.Channel()
		check(t, err)
		check(t, ch.Qos(1, 0, false))
		_, err = ch.Consume("stream", "", false, false, false, false, nil)
		return err
	})
	if moved := m.finish(0, "--from", "http://guest:guest@"+rabbit.Nodes[2].HTTP).Comparison.Moved; moved != 300 || m.verify(ledgers) > 0 {
		t.Errorf("%d messages were moved, want 300 without duplicates", moved)
	}
}
