package broker

import (
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/internal/stream/frame"
	"github.com/warrenmq/warren/broker/internal/stream/server"
)

// The front end for RabbitMQ's stream protocol, for the packages that cannot import broker/internal.
type (
	// StreamServer serves stream clients.
	StreamServer = server.Server
	// StreamConfig holds the settings of a StreamServer.
	StreamConfig = server.Config
	// StreamAdvertiser returns the address at which a client reaches a node.
	StreamAdvertiser = server.Advertiser
)

// MaxStreamPartitions is the highest valid value of StreamConfig.MaxPartitions.
const MaxStreamPartitions = frame.MaxElements

// DefaultStreamConfig returns RabbitMQ's defaults.
func DefaultStreamConfig() StreamConfig { return server.DefaultConfig() }

// NewStreamServer returns a StreamServer. It starts nothing.
func NewStreamServer(b *core.Broker, cfg StreamConfig, advertise StreamAdvertiser) (*StreamServer, error) {
	return server.New(b, cfg, advertise)
}
