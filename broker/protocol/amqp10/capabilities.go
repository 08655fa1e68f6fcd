package amqp10

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/wire10"
)

const capabilitySharedSubscriptions wire10.Symbol = "SHARED-SUBS"

// offeredCapabilities are announced in the server's open.
var offeredCapabilities = []wire10.Symbol{"LINK_PAIR_V1_0", "ANONYMOUS-RELAY", "DELAYED_DELIVERY", capabilitySharedSubscriptions}

// completeOpen adds capabilities and spare channels to the server's open frame. It runs after the client is admitted to its virtual host.
// If it returns an error, the connection is refused.
func (c *conn) completeOpen(ctx context.Context, reply *wire10.Open) error {
	reply.OfferedCapabilities, reply.ChannelMax = offeredCapabilities, c.channelMax()
	c.client.Info.ChannelMax = reply.ChannelMax
	sole, err := c.claimContainer(ctx)
	if sole {
		reply.OfferedCapabilities = append(slices.Clone(offeredCapabilities), capabilitySoleConnection)
	}
	return err
}
