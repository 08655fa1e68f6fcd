package clients

import "github.com/warrenmq/warren/broker/inprocess"

// Dialer is a management.Dialer that also accepts AMQP connections tunneled through the HTTP API.
type Dialer struct {
	*Clients
	*inprocess.Listener
}

// Serving reports whether the node has started to serve clients.
func (d Dialer) Serving() bool { return d.Broker.Load() != nil }
