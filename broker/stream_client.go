package broker

import (
	"context"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/internal/stream/client"
	"github.com/warrenmq/warren/broker/internal/stream/frame"
)

// The client of RabbitMQ's stream protocol, for the packages that cannot import broker/internal.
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
const (
	StreamChunkMessages   = frame.ChunkMessages
	StreamTrackedOffset   = frame.TrackedOffset
	StreamTrackedSequence = frame.TrackedSequence
)

// The types of a StreamStart.
const (
	StreamFirst  = frame.OffsetFirst
	StreamNext   = frame.OffsetNext
	StreamOffset = frame.OffsetAbsolute
)

// The response codes that the tools distinguish.
const (
	StreamOK          = frame.OK
	StreamLoginFailed = frame.AuthenticationFailed
	StreamNoVHost     = frame.VHostRefused
)

// IsStreamURI reports whether s starts with rabbitmq-stream:// or rabbitmq-stream+tls://.
func IsStreamURI(s string) bool { return client.IsURI(s) }

// ParseStreamURI parses a URI of the stream protocol.
func ParseStreamURI(s string) (amqpclient.URI, error) { return client.ParseURI(s) }

// StreamScheme returns the stream protocol's scheme for u, including "://".
func StreamScheme(u amqpclient.URI) string { return client.Scheme(u) }

// HasStreamCode reports whether err is a StreamRefusal with the given code.
func HasStreamCode(err error, code frame.Code) bool { return client.HasCode(err, code) }

// DialStreams connects to the configured node.
func DialStreams(ctx context.Context, cfg StreamClientConfig) (*StreamClient, error) {
	return client.Dial(ctx, cfg)
}

// DialStreamLeader connects to a node that accepts a stream's publishers.
func DialStreamLeader(ctx context.Context, cfg StreamClientConfig, stream string) (*StreamClient, error) {
	return client.DialStream(ctx, cfg, stream, client.ForPublishing)
}

// DialStreamMember connects to a node that accepts a stream's subscriptions.
func DialStreamMember(ctx context.Context, cfg StreamClientConfig, stream string) (*StreamClient, error) {
	return client.DialStream(ctx, cfg, stream, client.ForReading)
}
