package nodetest_test

import (
	"context"
	"fmt"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/node/nodetest"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// A test needs one line to get a broker, which is closed when the test ends.
func ExampleStart() {
	_ = func(t *testing.T) { // func TestOrders(t *testing.T)
		broker := nodetest.Start(t)
		conn, err := amqp.Dial(broker.URL())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}
}

// This example starts one node with a queue, and passes a message through the queue.
func ExampleNew() {
	broker, err := nodetest.New(nodetest.WithDefinitions([]byte(`{"queues": [{"vhost": "/", "name": "orders", "durable": true}]}`)))
	check(err)
	defer broker.Close()

	conn, err := amqp.Dial(broker.URL())
	check(err)
	defer conn.Close()
	channel, err := conn.Channel()
	check(err)
	check(channel.Publish("", "orders", false, false, amqp.Publishing{Body: []byte("order 1")}))
	deliveries, err := channel.Consume("orders", "", true, false, false, false, nil)
	check(err)
	fmt.Println(string((<-deliveries).Body))
	// Output: order 1
}

// A confirmed message survives the failure of the node that accepted it.
func ExampleNode_Kill() {
	cluster, err := nodetest.New(nodetest.WithNodes(3))
	check(err)
	defer cluster.Close()

	publisher, err := amqp.Dial(cluster.Nodes[0].URL())
	check(err)
	channel, err := publisher.Channel()
	check(err)
	_, err = channel.QueueDeclare("orders", true, false, false, false, nil)
	check(err)
	check(channel.Confirm(false))
	confirm, err := channel.PublishWithDeferredConfirmWithContext(context.Background(), "", "orders", false, false, amqp.Publishing{Body: []byte("order 1")})
	check(err)
	fmt.Println("confirmed:", confirm.Wait())

	cluster.Nodes[0].Kill()

	var deliveries <-chan amqp.Delivery
	for range 10 { // if the election of the queue's new leader takes long, the request times out and closes the connection
		var consumer *amqp.Connection
		consumer, err = amqp.Dial(cluster.Nodes[1].URL())
		check(err)
		defer consumer.Close()
		channel, err = consumer.Channel()
		check(err)
		if deliveries, err = channel.Consume("orders", "", true, false, false, false, nil); err == nil {
			break
		}
	}
	check(err)
	fmt.Println("received:", string((<-deliveries).Body))
	// Output:
	// confirmed: true
	// received: order 1
}
