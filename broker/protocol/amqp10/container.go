package amqp10

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/wire10"
)

// capabilitySoleConnection asks the server to refuse a second connection with the same container ID.
const capabilitySoleConnection wire10.Symbol = "sole-connection-for-container"

// claimContainer reserves the container ID if the client asked to be the only connection with that ID, and reports whether it did so.
func (c *conn) claimContainer(ctx context.Context) (bool, error) {
	claim, id := c.server.cfg.ClaimContainer, c.open.ContainerID
	if claim == nil || id == "" || !slices.Contains(c.open.DesiredCapabilities, capabilitySoleConnection) {
		return false, nil
	}
	release, ok := claim(ctx, c.client.Info.VHost, id)
	if !ok {
		e := wire10.Errorf(wire10.InvalidField, "another connection uses the container ID (JMS client ID) '%.128s'", id)
		e.Info = wire10.Map{{Key: wire10.Symbol("invalid-field"), Value: wire10.Symbol("container-id")}}
		return false, e
	}
	c.onClose(release)
	return true, nil
}
