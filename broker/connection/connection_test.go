package connection_test

//lint:file-ignore SA1019 The deprecated names must keep working.

import (
	"testing"

	"github.com/warrenmq/warren/broker/connection/conntest"
	"github.com/warrenmq/warren/broker/wire"
)

func TestTheDeprecatedListenerServesClients(t *testing.T) {
	cfg := conntest.New(t).Config()
	cfg.ChannelMax = 7
	c := conntest.Open(t, conntest.Serve(t, cfg))
	c.Channel(1)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "hello")
	if ready, _ := c.Counts(1, "q"); ready != 1 || c.Tune.ChannelMax != 7 {
		t.Errorf("%d messages and channel_max %d, want 1 and 7", ready, c.Tune.ChannelMax)
	}
}
