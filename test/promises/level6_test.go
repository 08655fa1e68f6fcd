//go:build system

package promises

import (
	"fmt"
	"slices"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/test/cluster"
)

// This file holds the methods of the features type for level 6. The states that need a bucket, a second cluster or several nodes are in
// tiering_test.go, standby_test.go and packing_test.go.

func hasLevel6(r release) bool { return r.level >= level.Sixth }

const uniqueJobArguments = `{"durable":true,"arguments":{"x-message-deduplication":true,"x-deduplication-scope":"queued"}}`

var level6Definitions = []string{
	`PUT /queues/@/jobs ` + uniqueJobArguments,
	`PUT /queues/@/relocated ` + uniqueJobArguments,
	`PUT /queues/@/fair {"durable":true,"arguments":{"x-fair-key":"header:tenant"}}`,
	`PUT /queues/@/two-at-once {"durable":true,"arguments":{"x-max-unacked":5}}`,
	`PUT /policies/@/two-at-once {"pattern":"^two-at-once$","definition":{"max-unacked":2,"consumer-timeout-action":"close",` +
		`"silence-findings":["leak_suspected","fairness_limited","unacked_limit_reached","unique_jobs_blocked"]}}`,
	`PUT /exchanges/@/shared {"type":"fanout","durable":true}`,
}

// sharingQueues receive the same messages, which their group stores once. The last one then moves to another group.
var sharingQueues = []string{"shared-a", "shared-b", "shared-moved"}

func (f features) writeLevel6(b build) {
	for _, line := range level6Definitions {
		f.api(line)
	}
	for _, queue := range sharingQueues {
		f.api(`PUT /queues/@/` + queue + ` {"durable":true}`)
		f.api(`POST /bindings/@/e/shared/q/` + queue + ` {}`)
	}
	c := f.connect()
	defer c.conn.Close()
	for i := range 3 {
		for _, queue := range []string{"jobs", "relocated", "two-at-once"} {
			c.publish("", queue, message(i))
		}
		c.publish("shared", "", message(i))
	}
	for i, tenant := range []string{"anna", "anna", "anna", "ben"} {
		c.publish("", "fair", amqp.Publishing{Headers: amqp.Table{"tenant": tenant}, Body: fmt.Append(nil, tenant, i)})
	}
	// The first job of each queue frees its ID. One of them is unacknowledged while its queue moves.
	check(f.t, c.get("jobs").Ack(false))
	held := c.get("relocated")
	f.relocate(b, "relocated")
	f.relocate(b, "shared-moved")
	check(f.t, held.Ack(false))
	c.publish("shared", "", message(3))
	f.awaitLength("jobs", 2)
	f.awaitLength("relocated", 2)
}

// relocate moves a queue to another node. On a single node, it changes the replica count instead, which creates a group.
func (f features) relocate(b build, queue string) {
	status, err := f.node.Status(within(f.t, patience))
	check(f.t, err)
	target := []string{f.node.Name, "--replicas", "1"}
	for _, n := range status.Nodes {
		if n.Name != f.node.Name {
			target = []string{n.Name, "--separate"}
		}
	}
	b.moveQueue(f.t, f.node, slices.Concat([]string{"--vhost", f.vhost, queue}, target)...)
}

// moveQueue runs move_queue until it succeeds. On a slow machine, a move can fail because it holds its queue for too long.
func (b build) moveQueue(t *testing.T, n *cluster.Node, args ...string) {
	t.Helper()
	eventually(t, func() error {
		if out := b.run(t, "warrenctl", []string{"WARREN_DATA=" + n.Dir}, append([]string{"move_queue"}, args...)...); out.code != 0 {
			t.Logf("move_queue %q: %+v", args, out)
			return fmt.Errorf("move_queue %q: %+v", args, out)
		}
		return nil
	})
}

// verifyMoves checks the state that a backup and a standby omit: the group, the pin and the ledger of a moved queue. It then moves the
// queue back, to a group that has a record of the release's move.
func (f features) verifyMoves() {
	f.awaitLedger("relocated", `{"stored":3,"acknowledged":1}`)
	queue := object(f.api("GET /queues/@/relocated"))
	move := object(queue["move"])
	if queue["pinned"] != true || queue["group"] != move["to_group"] || move["from_group"] == move["to_group"] {
		f.t.Fatalf("queue relocated in %s has lost its move: %s", f.vhost, encode(f.t, queue))
	}
	eventually(f.t, func() error {
		if object(f.api("GET /queues/@/relocated"))["group"] == move["from_group"] {
			return nil
		}
		body := fmt.Sprintf(`{"node":%q,"group":%v}`, f.groupLeader(uint64(move["from_group"].(float64))), move["from_group"])
		code, response := request(f.t, f.node.HTTP, "PUT", "/api/warren/queues/"+f.vhost+"/relocated/move", body)
		return fmt.Errorf("queue relocated in %s has not moved back with %s: %d %s", f.vhost, body, code, response)
	})
}

// groupLeader returns the name of the node that leads a queue group, or "".
func (f features) groupLeader(group uint64) string {
	status, err := f.node.Status(within(f.t, patience))
	check(f.t, err)
	for _, g := range status.Groups {
		for _, n := range status.Nodes {
			if g.ID == group && g.Leader == n.ID {
				return n.Name
			}
		}
	}
	return ""
}

func (f features) verifyLevel6() {
	c := f.connect()
	for _, queue := range []string{"jobs", "relocated"} {
		c.publish("", queue, message(0))
		c.publish("", queue, message(1))
		f.expect("unique jobs of "+queue, bodies(c.drain(queue)), "1 2 0")
	}
	for _, queue := range sharingQueues {
		f.expect(queue, bodies(c.drain(queue)), "0 1 2 3")
	}
	f.expect("fair queue", bodies([]amqp.Delivery{c.get("fair"), c.get("fair"), c.get("fair"), c.get("fair")}), "anna0 ben3 anna1 anna2")

	first, second := c.get("two-at-once"), c.get("two-at-once")
	f.expect("deliveries beyond max-unacked", bodies(c.drain("two-at-once")), "")
	check(f.t, first.Ack(false))
	f.expect("queue with max-unacked", bodies([]amqp.Delivery{first, second, c.get("two-at-once")}), "0 1 2")
	policy := object(object(f.api("GET /queues/@/two-at-once"))["effective_policy_definition"])
	f.expect("consumer-timeout-action", policy["consumer-timeout-action"], "close")
	f.expect("silenced findings", len(list(policy["silence-findings"])), 4)
}
