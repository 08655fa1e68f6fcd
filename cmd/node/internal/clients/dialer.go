package clients

import (
	"errors"

	"github.com/warrenmq/warren/broker/inprocess"
	"github.com/warrenmq/warren/internal/broker/optional/tunnel"
)

// Dialer is a management.Dialer that also accepts AMQP connections tunneled through the HTTP API.
type Dialer struct {
	*Clients
	*inprocess.Listener
	Suspended func() bool // reports whether the node's client listeners are suspended
}

var _ tunnel.Attacher = Dialer{}

// CheckAccepting returns an error unless the node accepts new clients.
func (d Dialer) CheckAccepting() error {
	switch {
	case d.Broker.Load() == nil:
		return errors.New("this node does not serve clients yet; try again shortly")
	case d.Suspended():
		return errors.New("this node is drained or its listeners are suspended; use another node, or run warrenctl revive or resume_listeners")
	}
	return nil
}
