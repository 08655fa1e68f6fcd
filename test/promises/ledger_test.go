//go:build system

package promises

import (
	"encoding/json"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// This file holds the methods of the features type for the ledgers of level 4, and for the removals and requeues that they count.

// ledgers lists the queues of writeLedger, and the counts that their ledgers must contain.
var ledgers = map[string]string{
	"counted": `{"stored":8,"held":1,"removed":7,"acknowledged":1,"moved":1,"duplicates":1,"discarded":{"operator":2,"purged":2},
		"dead_lettered":{"rejected":1},"dead_letters":{"no_target":1}}`,
	"waiting":  `{"stored":2,"held":0,"dead_lettered":{"rejected":2},"dead_letters":{"pending":1,"operator":1}}`,
	"retried":  `{"stored":2,"held":1,"dead_lettered":{"rejected":1},"dead_letters":{"confirmed":1}}`,
	"archived": `{"stored":9,"held":9}`,
}

func (f features) writeLedger() {
	for _, line := range []string{
		`counted {"durable":true,"arguments":{"x-message-deduplication":true,"x-dead-letter-exchange":"missing"}}`,
		`waiting {"durable":true,"arguments":{"x-queue-type":"quorum","x-dead-letter-exchange":"missing","x-dead-letter-strategy":"at-least-once",` +
			`"x-overflow":"reject-publish"}}`,
		`retried {"durable":true,"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"failed"}}`,
		`failed {"durable":true}`, `moved {"durable":true}`, `relayed {"durable":true}`,
		`interrupted {"durable":true,"arguments":{"x-queue-type":"classic"}}`,
	} {
		f.api(`PUT /queues/@/` + line)
	}
	c := f.connect()
	defer c.conn.Close()

	for i := range 7 {
		m := message(i)
		if i >= 5 {
			m.Headers["x-deliver-at"] = time.Now().Add(12 * time.Hour)
		}
		c.publish("", "counted", m)
	}
	c.publish("", "counted", message(0))
	check(f.t, c.get("counted").Ack(false))
	check(f.t, c.get("counted").Reject(false))
	f.awaitLength("counted", 3)
	f.api(`POST /warren/queues/@/counted/messages/delete {"filter":{"text":"2"}}`)
	f.api(`POST /warren/queues/@/counted/messages/move {"filter":{"text":"3"},"to":{"queue":"moved"}}`)
	f.api(`DELETE /queues/@/counted/scheduled/id5`)
	f.api(`DELETE /queues/@/counted/contents`)
	c.publish("", "counted", message(7))

	for i := range 2 {
		c.publish("", "waiting", message(i))
		check(f.t, c.get("waiting").Reject(false))
	}
	f.awaitLedger("waiting", `{"dead_letters":{"pending":2}}`)
	f.api(`POST /warren/queues/@/waiting/messages/delete {"state":"dead_lettered","filter":{"text":"0"}}`)

	c.publish("", "retried", message(0))
	check(f.t, c.get("retried").Reject(false))
	f.awaitLength("failed", 1)
	f.api(`POST /warren/queues/@/failed/messages/requeue {"filter":{}}`)

	f.writeInterrupted()
	f.writeRelayed(c)
	for queue, want := range ledgers {
		f.awaitLedger(queue, want)
	}
}

// writeInterrupted makes the broker close a consumer's channel, which requeues its message without counting a failure.
func (f features) writeInterrupted() {
	c := f.connect()
	defer c.conn.Close()
	c.publish("", "interrupted", message(0))
	c.consumeOne("interrupted", nil)
	if _, err := c.QueueDeclarePassive("missing", true, false, false, false, nil); err == nil {
		f.t.Fatal("a passive declaration found a missing queue")
	}
	eventually(f.t, f.checkInterrupted)
}

func (f features) checkInterrupted() error {
	got := object(f.api(`GET /warren/queues/@/interrupted/messages`))["messages"]
	if want := f.decode(`[{"requeue_count":1,"failed":0}]`); !contains(got, want) {
		return fmt.Errorf("queue interrupted in %s has %v, want %v", f.vhost, got, want)
	}
	return nil
}

const relayedMessages = 200

// writeRelayed acknowledges messages while it publishes others, so that the leader can put both into one log entry.
func (f features) writeRelayed(c client) {
	c.publish("", "relayed", text("0"))
	deliveries, err := c.ConsumeWithContext(within(f.t, patience), "relayed", "relay", false, false, false, false, nil)
	check(f.t, err)
	for i := 1; i < relayedMessages; i++ {
		check(f.t, (<-deliveries).Ack(false))
		c.publish("", "relayed", text(fmt.Sprint(i)))
	}
	check(f.t, c.Cancel("relay", false))
}

func (f features) decode(text string) (value any) {
	check(f.t, json.Unmarshal([]byte(text), &value))
	return value
}

func (f features) awaitLedger(queue, want string) {
	f.t.Helper()
	eventually(f.t, func() error {
		if got := object(f.api("GET /queues/@/" + queue))["ledger"]; !contains(got, f.decode(want)) {
			return fmt.Errorf("queue %s in %s has the ledger %s, want %s", queue, f.vhost, encode(f.t, got), want)
		}
		return nil
	})
}

// verifyLedger must run before any other use of the queues.
func (f features) verifyLedger() {
	for queue, want := range ledgers {
		f.awaitLedger(queue, want)
	}
}

// verifyRemovals checks the messages that writeLedger left.
func (f features) verifyRemovals() {
	c := f.connect()
	for queue, want := range map[string]string{"counted": "7", "moved": "3", "relayed": fmt.Sprint(relayedMessages - 1)} {
		f.expect(queue, bodies(c.drain(queue)), want)
	}
	check(f.t, f.checkInterrupted())

	code, _ := request(f.t, f.node.HTTP, "DELETE", "/api/queues/"+f.vhost+"/waiting?if-empty=true", "")
	f.expect("status of if-empty with a pending dead letter", code, 400)
	f.api(`POST /warren/queues/@/waiting/messages/requeue {"state":"dead_lettered","filter":{}}`)
	f.expect("pending dead letter", string(c.get("waiting").Body), "1")

	// A moved dead letter continues its history.
	check(f.t, c.get("retried").Reject(false))
	deaths := list(c.get("failed").Headers["x-death"])
	if len(deaths) != 1 {
		f.t.Fatalf("%s: the moved dead letter has the x-death header %v, want one entry", f.vhost, deaths)
	}
	f.expect("count in x-death after a move", deaths[0].(amqp.Table)["count"], int64(2))
}
