package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/net/websocket"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/mqttclient"
	"github.com/warrenmq/warren/test/stompclient"
	"github.com/warrenmq/warren/test/streamclient"
)

// protocolClient passes one message over one protocol. Each function uses a new connection, which closes when its context ends.
// A function can be called again after an error: send returns nil only for a confirmed message, and receive acknowledges nothing.
type protocolClient struct {
	name    string
	create  func(ctx context.Context, n *cluster.Node, destination string) error
	send    func(ctx context.Context, n *cluster.Node, destination, body string) error
	receive func(ctx context.Context, n *cluster.Node, destination string) (string, error)
}

var protocolClients = []protocolClient{
	{"AMQP 0-9-1", declareQueue, sendAMQP091, receiveAMQP091},
	{"AMQP 1.0", declareQueue, sendAMQP10, receiveAMQP10},
	{"STOMP", declareQueue, stompTransport(dialSTOMP).send, stompTransport(dialSTOMP).receive},
	{"STOMP over WebSocket", declareQueue, stompTransport(dialWebSTOMP).send, stompTransport(dialWebSTOMP).receive},
	{"MQTT", subscribeMQTT, sendMQTT, receiveMQTT},
	{"stream protocol", createStream, sendStream, receiveStream},
	{"HTTP API", declareQueue, sendHTTP, receiveHTTP},
}

// dial opens a TCP connection that closes when ctx ends.
func dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err == nil {
		context.AfterFunc(ctx, func() { conn.Close() })
	}
	return conn, err
}

func openChannel(ctx context.Context, n *cluster.Node) (*amqp.Channel, error) {
	config := amqp.Config{Dial: func(_, address string) (net.Conn, error) { return dial(ctx, address) }}
	conn, err := amqp.DialConfig("amqp://guest:guest@"+n.AMQP, config)
	if err != nil {
		return nil, err
	}
	return conn.Channel()
}

func declareQueue(ctx context.Context, n *cluster.Node, queue string) error {
	ch, err := openChannel(ctx, n)
	if err == nil {
		_, err = ch.QueueDeclare(queue, true, false, false, false, nil)
	}
	return err
}

func consume(ctx context.Context, n *cluster.Node, queue string) (<-chan amqp.Delivery, error) {
	ch, err := openChannel(ctx, n)
	if err != nil {
		return nil, err
	}
	return ch.Consume(queue, "", false, false, false, false, nil)
}

func sendAMQP091(ctx context.Context, n *cluster.Node, queue, body string) error {
	return publishAll(ctx, n, queue, messageSet{body: true}, func() {})
}

func receiveAMQP091(ctx context.Context, n *cluster.Node, queue string) (string, error) {
	deliveries, err := consume(ctx, n, queue)
	if err != nil {
		return "", err
	}
	d, ok := <-deliveries
	if !ok {
		return "", errors.New("the consumer ended without a delivery")
	}
	return string(d.Body), nil
}

func openSession(ctx context.Context, n *cluster.Node) (*amqp10.Session, error) {
	socket, err := dial(ctx, n.AMQP)
	if err != nil {
		return nil, err
	}
	conn, err := amqp10.NewConn(ctx, socket, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest")})
	if err != nil {
		return nil, err
	}
	return conn.NewSession(ctx, nil)
}

func sendAMQP10(ctx context.Context, n *cluster.Node, queue, body string) error {
	session, err := openSession(ctx, n)
	if err != nil {
		return err
	}
	sender, err := session.NewSender(ctx, "/queues/"+queue, nil)
	if err != nil {
		return err
	}
	receipt, err := sender.SendWithReceipt(ctx, amqp10.NewMessage([]byte(body)), nil)
	if err != nil {
		return err
	}
	outcome, err := receipt.Wait(ctx)
	if _, accepted := outcome.(*amqp10.StateAccepted); err == nil && !accepted {
		return fmt.Errorf("the outcome is %#v", outcome)
	}
	return err
}

func receiveAMQP10(ctx context.Context, n *cluster.Node, queue string) (string, error) {
	session, err := openSession(ctx, n)
	if err != nil {
		return "", err
	}
	receiver, err := session.NewReceiver(ctx, "/queues/"+queue, nil)
	if err != nil {
		return "", err
	}
	m, err := receiver.Receive(ctx, nil)
	if err != nil {
		return "", err
	}
	return string(m.GetData()), nil
}

// stompTransport opens a connection that carries STOMP frames.
type stompTransport func(context.Context, *cluster.Node) (net.Conn, error)

func dialSTOMP(ctx context.Context, n *cluster.Node) (net.Conn, error) { return dial(ctx, n.STOMP) }

func dialWebSTOMP(ctx context.Context, n *cluster.Node) (net.Conn, error) {
	config, err := websocket.NewConfig(n.WebSocket("stomp"), "http://"+n.HTTP)
	if err != nil {
		return nil, err
	}
	conn, err := dial(ctx, n.HTTP)
	if err != nil {
		return nil, err
	}
	return websocket.NewClient(config, conn)
}

// exchange logs in, sends a frame and waits for a frame with the command want.
func (open stompTransport) exchange(ctx context.Context, n *cluster.Node, want, command, body string, headers ...string) (string, error) {
	conn, err := open(ctx, n)
	if err != nil {
		return "", err
	}
	c := stompclient.New(conn)
	if _, err := c.Connect("login:guest", "passcode:guest"); err != nil {
		return "", err
	}
	if err := c.Send(command, []byte(body), headers...); err != nil {
		return "", err
	}
	f, err := c.Expect(want)
	return string(f.Body), err
}

func (open stompTransport) send(ctx context.Context, n *cluster.Node, queue, body string) error {
	_, err := open.exchange(ctx, n, "RECEIPT", "SEND", body, "destination:/amq/queue/"+queue, "persistent:true", "receipt:1")
	return err
}

func (open stompTransport) receive(ctx context.Context, n *cluster.Node, queue string) (string, error) {
	return open.exchange(ctx, n, "MESSAGE", "SUBSCRIBE", "", "destination:/amq/queue/"+queue, "id:1", "ack:client")
}

// exchangeMQTT connects, sends the packets and waits for a successful packet of the type want.
func exchangeMQTT(ctx context.Context, n *cluster.Node, connect packet.Connect, want packet.Type, packets ...mqttclient.Encodable) (string, error) {
	conn, err := dial(ctx, n.MQTT)
	if err != nil {
		return "", err
	}
	c := mqttclient.New(conn, packet.V5)
	p, err := c.Connect(connect)
	if err != nil {
		return "", err
	}
	if p.Type != packet.CONNACK || p.Reasons[0].Failed() {
		return "", fmt.Errorf("received %v, want CONNACK", p)
	}
	if err := c.Send(packets...); err != nil {
		return "", err
	}
	if p, err = c.Next(); err == nil && (p.Type != want || (len(p.Reasons) > 0 && p.Reasons[0].Failed())) {
		return "", fmt.Errorf("received %v, want %v", p, want)
	}
	return string(p.Payload), err
}

// subscribeMQTT creates a persistent session, which stores the topic's messages until receiveMQTT resumes it.
func subscribeMQTT(ctx context.Context, n *cluster.Node, topic string) error {
	_, err := exchangeMQTT(ctx, n, mqttclient.Persistent("subscriber"), packet.SUBACK, mqttclient.Subscribe(topic, 1))
	return err
}

func sendMQTT(ctx context.Context, n *cluster.Node, topic, body string) error {
	_, err := exchangeMQTT(ctx, n, mqttclient.Clean("publisher"), packet.PUBACK, mqttclient.Publish(1, topic, body, 1))
	return err
}

func receiveMQTT(ctx context.Context, n *cluster.Node, _ string) (string, error) {
	return exchangeMQTT(ctx, n, mqttclient.Persistent("subscriber"), packet.PUBLISH)
}

func dialStream(ctx context.Context, n *cluster.Node) (*streamclient.Client, error) {
	conn, err := dial(ctx, n.Stream)
	if err != nil {
		return nil, err
	}
	c := streamclient.New(conn)
	return c, c.Login("guest", "guest")
}

func createStream(ctx context.Context, n *cluster.Node, stream string) error {
	const alreadyExists = 5
	c, err := dialStream(ctx, n)
	if err != nil {
		return err
	}
	f, err := c.Call(streamclient.Create, stream, streamclient.Map{})
	if err != nil {
		return err
	}
	if code := f.Uint16(); code != streamclient.OK && code != alreadyExists {
		return fmt.Errorf("the response code is %d", code)
	}
	return nil
}

func sendStream(ctx context.Context, n *cluster.Node, stream, body string) error {
	const publisher, count, id = uint8(0), uint32(1), uint64(1)
	message, err := amqp10.NewMessage([]byte(body)).MarshalBinary()
	if err != nil {
		return err
	}
	c, err := dialStream(ctx, n)
	if err != nil {
		return err
	}
	if _, err := c.Do(streamclient.DeclarePublisher, publisher, "", stream); err != nil {
		return err
	}
	if err := c.Send(streamclient.Publish, publisher, count, id, message); err != nil {
		return err
	}
	_, err = nextStreamFrame(c, streamclient.PublishConfirm)
	return err
}

func receiveStream(ctx context.Context, n *cluster.Node, stream string) (string, error) {
	const subscription, credit = uint8(0), uint16(1)
	c, err := dialStream(ctx, n)
	if err != nil {
		return "", err
	}
	if _, err := c.Do(streamclient.Subscribe, subscription, stream, streamclient.First, credit, streamclient.Map{}); err != nil {
		return "", err
	}
	f, err := nextStreamFrame(c, streamclient.Deliver)
	if err != nil {
		return "", err
	}
	chunk, err := f.Chunk()
	if err != nil {
		return "", err
	}
	var m amqp10.Message
	err = m.UnmarshalBinary(chunk.Entries[0].Data)
	return string(m.GetData()), err
}

// nextStreamFrame fails on any other frame, such as PublishError or MetadataUpdate.
func nextStreamFrame(c *streamclient.Client, want streamclient.Key) (*streamclient.Frame, error) {
	f, err := c.Receive()
	if err == nil && f.Key != want {
		return nil, fmt.Errorf("received %v %x, want %v", f.Key, f.Rest, want)
	}
	return f, err
}

func post(ctx context.Context, n *cluster.Node, path, body string, result any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://guest:guest@"+n.HTTP+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, bytes.TrimSpace(text))
	}
	return json.Unmarshal(text, result)
}

func sendHTTP(ctx context.Context, n *cluster.Node, queue, body string) error {
	var result struct{ Routed bool }
	request := fmt.Sprintf(`{"routing_key":%q,"payload":%q,"payload_encoding":"string","properties":{"delivery_mode":2}}`, queue, body)
	err := post(ctx, n, "/api/exchanges/%2F/amq.default/publish", request, &result)
	if err == nil && !result.Routed {
		return errors.New("the message was not routed")
	}
	return err
}

func receiveHTTP(ctx context.Context, n *cluster.Node, queue string) (string, error) {
	var messages []struct{ Payload string }
	if err := post(ctx, n, "/api/queues/%2F/"+queue+"/get", `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`, &messages); err != nil {
		return "", err
	}
	if len(messages) == 0 {
		return "", errors.New("the queue is empty")
	}
	return messages[0].Payload, nil
}
