//go:build system

package auth

import (
	"fmt"
	"net"
	"net/http"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/mqttclient"
)

const password = "geheim"

// operation is an action of a user on a new connection.
type operation interface {
	// try returns the broker's refusal, or nil.
	try(t *testing.T, n *cluster.Node, user string) error
}

type (
	connect     string // a virtual host
	declare     string // a queue
	bind        string // a routing key on amq.topic
	publish     struct{ exchange, key string }
	publishMQTT struct{ clientID, topic string }
	request     struct{ method, path, body string }
)

func dial(n *cluster.Node, user, vhost string) (*amqp.Connection, error) {
	return amqp.DialConfig("amqp://"+user+":"+password+"@"+n.AMQP, amqp.Config{Vhost: vhost})
}

func (vhost connect) try(_ *testing.T, n *cluster.Node, user string) error {
	conn, err := dial(n, user, string(vhost))
	if err == nil {
		conn.Close()
	}
	return err
}

// openChannel opens a connection that lasts until the end of the test.
func openChannel(t *testing.T, n *cluster.Node, user string) *amqp.Channel {
	t.Helper()
	conn, err := dial(n, user, "/")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	return ch
}

func (queue declare) try(t *testing.T, n *cluster.Node, user string) error {
	t.Helper()
	_, err := openChannel(t, n, user).QueueDeclare(string(queue), false, false, true, false, nil)
	return err
}

func (key bind) try(t *testing.T, n *cluster.Node, user string) error {
	t.Helper()
	ch := openChannel(t, n, user)
	q, err := ch.QueueDeclare("", false, false, true, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	return ch.QueueBind(q.Name, string(key), "amq.topic", false, nil)
}

func (p publish) try(t *testing.T, n *cluster.Node, user string) error {
	t.Helper()
	ch := openChannel(t, n, user)
	if err := ch.Publish(p.exchange, p.key, false, false, amqp.Publishing{}); err != nil {
		t.Fatal(err)
	}
	return ch.Qos(1, 0, false) // fails if the publish has closed the channel
}

func (p publishMQTT) try(t *testing.T, n *cluster.Node, user string) error {
	t.Helper()
	conn, err := net.Dial("tcp", n.MQTT)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c := mqttclient.New(conn, packet.V311)
	reply, err := c.Connect(packet.Connect{CleanStart: true, ClientID: p.clientID, HasUser: true, User: user, HasPassword: true, Password: password})
	if err != nil {
		t.Fatal(err)
	}
	if reply.String() != "CONNACK" {
		return fmt.Errorf("received %v", reply)
	}
	if err := c.Send(mqttclient.Publish(1, p.topic, "", 1)); err != nil {
		t.Fatal(err)
	}
	_, err = c.Next() // MQTT 3.1.1 refuses by closing the connection
	return err
}

func (r request) try(t *testing.T, n *cluster.Node, user string) error {
	t.Helper()
	status, body, err := httpcall.Do(t.Context(), http.DefaultClient, r.method, "http://"+user+":"+password+"@"+n.HTTP+"/api/"+r.path, r.body)
	if status == http.StatusUnauthorized {
		return fmt.Errorf("status %d: %s", status, body)
	}
	if err != nil || status >= http.StatusMultipleChoices {
		t.Fatalf("%v: status %d: %s, %v", r, status, body, err)
	}
	return nil
}
