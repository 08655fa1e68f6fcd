package amqp091_test

import (
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
)

func TestMigrationClientReceivesPendingConfirmsBeforeAnError(t *testing.T) {
	for _, closesConnection := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b, ln := coretest.New(t), newPipeListener()
			_, stop := amqptest.Run(t, ln, amqptest.NewConfig(b))
			defer stop()
			c, login := amqptest.NewClient(t, ln.dial()), amqptest.DefaultStartOk()
			login.ClientProperties["product"], login.ClientProperties["connection_name"] = "Warren", "warrenctl migrate"
			c.Login(login)
			c.OpenVHost("/")
			c.Channel(1)
			c.Declare(1, &wire.QueueDeclare{Queue: "q"})
			c.Send(1, &wire.ConfirmSelect{})
			amqptest.Expect[*wire.ConfirmSelectOk](c, 1)
			b.HoldConfirms()
			c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "stored")
			c.Publish(1, &wire.BasicPublish{RoutingKey: "q", Immediate: closesConnection}, wire.Properties{DeliveryMode: 3}, "refused")
			synctest.Wait()
			b.ReleaseConfirms(nil, 1)
			amqptest.Expect[*wire.BasicAck](c, 1)
			if closesConnection {
				amqptest.Expect[*wire.ConnectionClose](c, 0)
			} else {
				amqptest.Expect[*wire.ChannelClose](c, 1)
			}
		})
	}
}
