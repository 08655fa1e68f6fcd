package amqp091_test

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
)

// core.Client.Wake sets a flag and then expires the read deadline. If the reader takes the flag in between, its next read is interrupted
// for no apparent reason.
func TestALateInterruptIsNotAMissedHeartbeat(t *testing.T) {
	for _, heartbeat := range []uint16{0, 10} {
		synctest.Test(t, func(t *testing.T) {
			ln, l, stop := servePipes(t, amqptest.NewConfig(coretest.New(t)))
			defer stop()
			here, there := net.Pipe()
			ln.conns <- there
			c := amqptest.NewClient(t, here)
			c.Login(amqptest.DefaultStartOk())
			c.Send(0, &wire.ConnectionTuneOk{ChannelMax: 1, FrameMax: 4096, Heartbeat: heartbeat}, &wire.ConnectionOpen{VirtualHost: "/"})
			amqptest.Expect[*wire.ConnectionOpenOk](c, 0)
			for range 2 {
				synctest.Wait()
				if err := there.SetReadDeadline(time.Unix(1, 0)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				if l.Open() != 1 {
					t.Fatalf("heartbeat %d: the connection was dropped", heartbeat)
				}
			}
			c.Channel(1)
		})
	}
}
