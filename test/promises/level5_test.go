//go:build system

package promises

import (
	"fmt"
	"slices"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	sc "github.com/warrenmq/warren/test/streamclient"
)

// This file holds the methods of the features type for level 5. The states that need a fault or a second cluster are in tiering_test.go,
// standby_test.go and long_test.go.

// tieredStream is like archivedStream, but its segment moves to the object store.
var tieredStream = streamFixture{"tiered", archivedStream.padding}

var level5Definitions = []string{
	`PUT /policies/@/tiered {"pattern":"^tiered$","apply-to":"streams","definition":{"local-max-length-bytes":0,"local-max-age":"7D"}}`,
	`PUT /policies/@/included {"pattern":"^included$","definition":{"include-classic-queues":true,"delivery-limit":5,"max-length":1}}`,
	`PUT /queues/@/included {"durable":true,"arguments":{"x-queue-type":"classic"}}`,
	`PUT /queues/@/presettled {"durable":true}`,

	`PUT /queues/@/copying ` + streamArguments,
	`PUT /policies/@/silent {"pattern":"^copying$","definition":{"silence-findings":["stream_copy_unfinished"]}}`,
	`POST /warren/restore/begin-copy {"backup":"7","level":5,"queues":[{"vhost":"@","name":"copying"}]}`,

	`PUT /stream/super-streams/@/deleted {"binding-keys":"a"}`,
	`PUT /queues/@/imported-a ` + streamArguments,
	`PUT /queues/@/imported-b ` + streamArguments,
	`POST /definitions/@ {"exchanges":[{"name":"imported","type":"direct","durable":true,"arguments":{"x-super-stream":true}}],"bindings":[` +
		`{"source":"imported","destination":"imported-a","destination_type":"queue","routing_key":"a","arguments":{"x-stream-partition-order":1}},` +
		`{"source":"imported","destination":"imported-b","destination_type":"queue","routing_key":"b","arguments":{"x-stream-partition-order":0}}]}`,
	`PUT /queues/@/sized ` + streamArguments,
}

const sizedHeaderBytes = 10_000

func (f features) writeLevel5() {
	for _, line := range level5Definitions {
		f.api(line)
	}
	if f.withoutRounds == nil {
		f.writeStream(tieredStream)
	} else { // a primary before 0.6.0 sends the right size only for a whole segment
		f.withoutRounds(func() { f.writeStream(tieredStream) })
	}
	streams := f.connectStream()
	defer streams.conn.Close()
	streams.do(sc.DeleteSuperStream, "deleted")
	c := f.connect()
	defer c.conn.Close()
	c.publish("", "included", text("old"))
	c.publish("", "sized", amqp.Publishing{Headers: amqp.Table{"padding": strings.Repeat("h", sizedHeaderBytes)}})

	// The leader presettles the messages for a no-ack consumer that waits on an empty queue.
	deliveries, err := c.ConsumeWithContext(within(f.t, patience), "presettled", "no-ack", true, false, false, false, nil)
	check(f.t, err)
	for range 5 {
		c.publish("", "presettled", text("delivered"))
		f.expect("no-ack delivery", string((<-deliveries).Body), "delivered")
	}
	check(f.t, c.Cancel("no-ack", false))
	c.publish("", "presettled", text("kept"))
	f.awaitLength("presettled", 1)
	f.awaitAtLeast(tieredStream.name, "message_bytes_remote", 2*tieredStream.padding)
}

// awaitAtLeast waits until a numeric field of a queue has reached a value.
func (f features) awaitAtLeast(queue, field string, want int) {
	f.t.Helper()
	eventually(f.t, func() error {
		if got, _ := object(f.api("GET /queues/@/" + queue))[field].(float64); got < float64(want) {
			return fmt.Errorf("%s of %s in %s is %v, want at least %d", field, queue, f.vhost, got, want)
		}
		return nil
	})
}

// verifyStreamRecords checks the state that a backup omits: the size of whole messages, and the mark of an unfinished copy.
func (f features) verifyStreamRecords() {
	f.awaitAtLeast("sized", "message_bytes", sizedHeaderBytes)
	want := map[string]any{"kind": "stream_copy_unfinished", "vhost": f.vhost, "silenced_by": "silent"}
	eventually(f.t, func() error {
		report := object(f.api("GET /warren/stuck"))
		if !slices.ContainsFunc(list(report["silenced"]), func(finding any) bool { return contains(finding, want) }) {
			return fmt.Errorf("the report lacks the silenced finding %v: %s", want, encode(f.t, report))
		}
		return nil
	})
	f.api(`POST /warren/restore/finish-copy {"queues":[{"vhost":"@","name":"copying"}]}`)
}

func (f features) verifyLevel5() {
	f.awaitAtLeast(tieredStream.name, "message_bytes_remote", tieredStream.padding)
	f.verifyStream(tieredStream)

	c := f.connect()
	c.publish("", "included", text("new"))
	f.expect("classic queue with a policy for quorum queues", bodies(c.drain("included")), "new")
	f.expect("queue with presettled messages", bodies(c.drain("presettled")), "kept")

	streams := f.connectStream()
	defer streams.conn.Close()
	partitions := streams.do(sc.Partitions, "imported")
	f.expect("partitions of the imported super stream", strings.Join(sc.List(partitions, partitions.Text), " "), "imported-b imported-a")
	code, _ := request(f.t, f.node.HTTP, "GET", "/api/queues/"+f.vhost+"/deleted-a", "")
	f.expect("status of the deleted super stream's partition", code, 404)
}
