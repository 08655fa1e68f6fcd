package overload

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/test/cluster"
)

var amqp10 = protocol{
	name: "amqp10", address: func(n *cluster.Node) string { return n.AMQP }, createQueue: createPlainQueue,
	subscribe: subscribe10, publish: publish10, transact: transact10, define: define10,
}

// fatalRecorder implements the methods of testing.TB that amqp10test calls.
type fatalRecorder struct {
	testing.TB
	err error
}

func (*fatalRecorder) Helper()             {}
func (*fatalRecorder) Cleanup(func())      {} // withSocket closes the connection
func (r *fatalRecorder) Fatal(args ...any) { r.Fatalf("%s", fmt.Sprint(args...)) }

func (r *fatalRecorder) Fatalf(format string, args ...any) {
	r.err = fmt.Errorf(format, args...)
	runtime.Goexit()
}

// withFrameClient passes a frame-level test client to do(). If the client fails, withFrameClient returns the failure as an error.
func withFrameClient(conn net.Conn, do func(*amqp10test.Client) error) error {
	var r fatalRecorder
	var running sync.WaitGroup
	running.Go(func() { r.err = do(amqp10test.New(&r, conn)) })
	running.Wait()
	return r.err
}

func topicAddress(topic string) string { return "/exchanges/" + topicExchange + "/" + topic }

func subscribe10(conn net.Conn, queue string) error {
	return withFrameClient(conn, func(c *amqp10test.Client) error {
		c.Connect().AttachReceiver(0, &wire10.Source{Address: wire10.Some("/queues/" + queue)})
		c.Credit(0, 0, amqp10test.Window)
		return conn.SetReadDeadline(time.Time{})
	})
}

func publish10(ctx context.Context, conn net.Conn, topic string, body []byte) error {
	c, err := amqp.NewConn(ctx, conn, &amqp.ConnOptions{SASLType: amqp.SASLTypePlain("guest", "guest")})
	if err != nil {
		return err
	}
	session, err := c.NewSession(ctx, nil)
	if err != nil {
		return err
	}
	sender, err := session.NewSender(ctx, topicAddress(topic), nil)
	if err != nil {
		return err
	}
	return sender.Send(ctx, amqp.NewMessage(body), nil)
}

func transact10(conn net.Conn, topic string, count int) error {
	const sender, coordinator = 0, 1
	return withFrameClient(conn, func(c *amqp10test.Client) error {
		jms := c.ConnectJMS(conn.LocalAddr().String())
		jms.AttachSender(sender, topicAddress(topic))
		jms.Coordinate(coordinator)
		transaction, message := jms.Declare(coordinator), amqp10test.Data(string(body(0, transactionBody)))
		for range count {
			jms.Put(sender, transaction, message)
		}
		return nil
	})
}

func define10(conn net.Conn, kind objectKind, a *attempts) error {
	return withFrameClient(conn, func(c *amqp10test.Client) (err error) {
		for management := c.Connect().AttachManagement(0, 1); err == nil && !a.done(); {
			name := a.nextName()
			method, path, request := http.MethodPut, "/queues/"+name, wire10.Map{
				{Key: "durable", Value: true}, {Key: "arguments", Value: wire10.Map{{Key: "note", Value: longArgument}}},
			}
			if kind == bindings {
				method, path, request = http.MethodPost, "/bindings", wire10.Map{
					{Key: "source", Value: topicExchange}, {Key: "destination_queue", Value: a.prefix},
					{Key: "binding_key", Value: longKey(name)}, {Key: "arguments", Value: wire10.Map{}},
				}
			}
			status, response := management.Do(method, path, request)
			if !strings.HasPrefix(status, "2") {
				err = fmt.Errorf("status %s: %v", status, response)
			}
			err = a.record(err)
		}
		return err
	})
}
