package amqp091_test

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/budget/budgettest"
)

func TestIdleConnectionsReleaseTheirBuffers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ln := newPipeListener()
		l, stop := amqptest.Run(t, ln, amqptest.NewConfig(coretest.New(t)))
		defer stop()
		opened := 0
		budgettest.CheckIdleConnections(t, 200_000, func() func(int) {
			c := amqptest.NewClient(t, ln.dial())
			c.Login(amqptest.DefaultStartOk())
			c.OpenVHost("/")
			c.Channel(1)
			opened++
			go io.Copy(io.Discard, c.Conn) // The client's frame reader would keep a large buffer of its own.
			heartbeat := wire.AppendHeartbeat(nil)
			c.Write(heartbeat[:3])
			return func(size int) {
				// The first message is returned through the writer's buffer, and the second one spans two frames.
				c.Write(heartbeat[3:])
				for _, n := range []int{size / 4, size} {
					frames := wire.AppendMethodFrame(nil, 1, &wire.BasicPublish{RoutingKey: "nowhere", Mandatory: true})
					c.Write(wire.AppendContent(frames, 1, 131072, wire.ClassBasic, []byte{0, 0}, make([]byte, n)))
				}
				c.Write(heartbeat[:3]) // An incomplete frame must survive the change of buffers.
			}
		})
		if open := int(l.Open()); open != opened {
			t.Errorf("%d connections are open, want %d", open, opened)
		}
	})
}
