package amqp10

import (
	"context"

	"github.com/warrenmq/warren/broker/wire10"
)

// offeredCapabilities are announced in the server's open.
var offeredCapabilities = []wire10.Symbol{"LINK_PAIR_V1_0", "ANONYMOUS-RELAY"}

// completeOpen adds the capabilities to the server's open, after the client was admitted to its virtual host. An
// error refuses the connection.
func (c *conn) completeOpen(_ context.Context, reply *wire10.Open) error {
	reply.OfferedCapabilities = offeredCapabilities
	return nil
}
