package broker

import (
	"context"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/protocol/stream"
	"github.com/warrenmq/warren/internal/broker/stream/client"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// The front end for RabbitMQ's stream protocol.
//
// Deprecated: Use package broker/protocol/stream.
type (
	// StreamServer serves stream clients.
	StreamServer = stream.Server
	// StreamConfig holds the settings of a StreamServer.
	StreamConfig = stream.Config
	// StreamAdvertiser returns the address at which a client reaches a node.
	StreamAdvertiser = stream.Advertiser
)

// MaxStreamPartitions is the highest valid value of StreamConfig.MaxPartitions.
//
// Deprecated: Warren uses internal/stream.
const MaxStreamPartitions = frame.MaxElements

// DefaultStreamConfig returns RabbitMQ's defaults.
//
// Deprecated: Use package broker/protocol/stream.
func DefaultStreamConfig() StreamConfig { return stream.DefaultConfig() }

// NewStreamServer returns a StreamServer. It starts nothing.
//
// Deprecated: Use package broker/protocol/stream.
func NewStreamServer(b *core.Broker, cfg StreamConfig, advertise StreamAdvertiser) (*StreamServer, error) {
	return stream.New(b, cfg, advertise)
}

// The client of RabbitMQ's stream protocol.
//
// Deprecated: Warren uses internal/stream.
type (
	// StreamClient is a connection with one publisher or one subscription.
	StreamClient = client.Conn
	// StreamClientConfig says how to reach a broker.
	StreamClientConfig = client.Config
	// StreamClientPublisher sends the messages of a StreamClient.
	StreamClientPublisher = client.Publisher
	// StreamRefusal is a broker's refusal of a request.
	StreamRefusal = client.Error
	// StreamStart is the position at which a subscription starts.
	StreamStart = frame.OffsetSpec
	// StreamChunk is a delivered chunk.
	StreamChunk = frame.Deliver
	// StreamEntry is a message or a sub-batch of a StreamChunk.
	StreamEntry = frame.Entry
	// StreamTrackingKind is the meaning of a value that a StreamChunk records.
	StreamTrackingKind = frame.TrackingKind
)

// The type of a StreamChunk with messages, and the kinds of tracked values.
//
// Deprecated: Warren uses internal/stream.
const (
	StreamChunkMessages   = frame.ChunkMessages
	StreamTrackedOffset   = frame.TrackedOffset
	StreamTrackedSequence = frame.TrackedSequence
)

// The types of a StreamStart.
//
// Deprecated: Warren uses internal/stream.
const (
	StreamFirst  = frame.OffsetFirst
	StreamNext   = frame.OffsetNext
	StreamOffset = frame.OffsetAbsolute
)

// The response codes that the tools distinguish.
//
// Deprecated: Warren uses internal/stream.
const (
	StreamOK          = frame.OK
	StreamLoginFailed = frame.AuthenticationFailed
	StreamNoVHost     = frame.VHostRefused
)

// IsStreamURI reports whether s starts with rabbitmq-stream:// or rabbitmq-stream+tls://.
//
// Deprecated: Warren uses internal/stream.
func IsStreamURI(s string) bool { return client.IsURI(s) }

// ParseStreamURI parses a URI of the stream protocol.
//
// Deprecated: Warren uses internal/stream.
func ParseStreamURI(s string) (amqpclient.URI, error) { return client.ParseURI(s) }

// StreamScheme returns the stream protocol's scheme for u, including "://".
//
// Deprecated: Warren uses internal/stream.
func StreamScheme(u amqpclient.URI) string { return client.Scheme(u) }

// HasStreamCode reports whether err is a StreamRefusal with the given code.
//
// Deprecated: Warren uses internal/stream.
func HasStreamCode(err error, code frame.Code) bool { return client.HasCode(err, code) }

// DialStreams connects to the configured node.
//
// Deprecated: Warren uses internal/stream.
func DialStreams(ctx context.Context, cfg StreamClientConfig) (*StreamClient, error) {
	return client.Dial(ctx, cfg)
}

// DialStreamLeader connects to a node that accepts a stream's publishers.
//
// Deprecated: Warren uses internal/stream.
func DialStreamLeader(ctx context.Context, cfg StreamClientConfig, stream string) (*StreamClient, error) {
	return client.DialStream(ctx, cfg, stream, client.ForPublishing)
}

// DialStreamMember connects to a node that accepts a stream's subscriptions.
//
// Deprecated: Warren uses internal/stream.
func DialStreamMember(ctx context.Context, cfg StreamClientConfig, stream string) (*StreamClient, error) {
	return client.DialStream(ctx, cfg, stream, client.ForReading)
}
