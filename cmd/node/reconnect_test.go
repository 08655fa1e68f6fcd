//go:build system

package node_test

import (
	"errors"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/internal/testtier"
	"github.com/warrenmq/warren/test/live"
)

// A client loses its connection, and redeclares its auto-delete queue through another node while the queue is being deleted. The redeclared
// queue must survive. One failure is allowed, as in RabbitMQ: if the leader notices the loss of the old consumer between queue.declare and
// basic.consume, it deletes the queue, and the client gets an error and retries.
func TestReconnectingClientCanRedeclareAndUseItsAutoDeleteQueue(t *testing.T) {
	t.Parallel()
	nodes := live.Start(t, node.Config{}, "a", "b", "c")
	for _, durable := range []bool{true, false} {
		name := "auto-" + strconv.FormatBool(durable)
		var last net.Conn
		gone, timeouts, lastGone := 0, 0, -2
		// A slow machine can cause an election that outlasts the node's timeout for a request.
		timedOut := func(err error) bool {
			failure, ok := errors.AsType[*amqp.Error](err)
			if !ok || !strings.HasSuffix(failure.Reason, "due to timeout") {
				return false
			}
			timeouts++
			return timeouts <= testtier.Size(5, 0)
		}
		for i := range 120 {
			var socket net.Conn
			conn, err := amqp.DialConfig("amqp://guest:guest@"+nodes[i%len(nodes)].AMQP, amqp.Config{Dial: func(network, addr string) (_ net.Conn, err error) {
				socket, err = net.Dial(network, addr)
				return socket, err
			}})
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			ch, err := conn.Channel()
			if err != nil {
				t.Fatal(err)
			}
			if last != nil {
				last.Close()
				time.Sleep(time.Duration(i%12) * 300 * time.Microsecond) // hit a different stage of the deletion each time
			}
			last = socket
			if _, err := ch.QueueDeclare(name, durable, true, false, false, nil); timedOut(err) {
				continue
			} else if err != nil {
				t.Fatalf("%s, client %d: %v", name, i, err)
			}
			cancelled := ch.NotifyCancel(make(chan string, 1))
			deliveries, err := ch.Consume(name, "", false, false, false, false, nil) // manual acks, so a dead consumer's messages are requeued
			if refused, ok := errors.AsType[*amqp.Error](err); ok && refused.Code == amqp.NotFound {
				// The previous client never became a consumer, so nothing could trigger a deletion.
				if lastGone == i-1 {
					t.Errorf("%s, client %d: the retry failed too: %v", name, i, err)
				}
				gone, lastGone = gone+1, i
				continue
			} else if timedOut(err) {
				continue
			}
			if err != nil {
				t.Fatalf("%s, client %d: %v", name, i, err)
			}
			if err := ch.Publish("", name, false, false, amqp.Publishing{}); err != nil {
				t.Fatal(err)
			}
			select {
			case <-deliveries:
			case <-cancelled:
				t.Fatalf("%s, client %d: the queue is deleted under its consumer", name, i)
			case <-time.After(live.Patience):
				t.Fatalf("%s, client %d: no delivery", name, i)
			}
		}
		if testtier.Long && gone > 12 { // the share depends on the speed of the machine
			t.Errorf("%s: %d of 120 clients had to try again", name, gone)
		}
	}
}
