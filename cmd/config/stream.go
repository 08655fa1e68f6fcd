package config

import (
	"time"

	"github.com/warrenmq/warren/internal/stream/frame"
)

func (s *Settings) stream() []Setting {
	p := &s.Node.Protocols.Stream
	c := &p.Settings
	return append(tcpListeners("stream", "5552", "5551", &p.Listeners), keyed(
		Setting{Keys: "stream.advertised_host", Value: text(&p.AdvertisedHost),
			Meaning: "Host that this node advertises to stream clients. Behind a load balancer, set the balancer's name on all nodes " +
				"(default: the address that the client connected to)."},
		Setting{Keys: "stream.advertised_port", Default: "0", Value: number(&p.AdvertisedPort, 0),
			Meaning: "Port that this node advertises to stream clients. 0 uses the listener's port."},
		Setting{Keys: "stream.advertised_tls_host", Value: text(&p.AdvertisedTLSHost),
			Meaning: "Host that this node advertises to stream clients with TLS (default: stream.advertised_host, or else the server name that the client sent)."},
		Setting{Keys: "stream.advertised_tls_port", Default: "0", Value: number(&p.AdvertisedTLSPort, 0),
			Meaning: "Port that this node advertises to stream clients with TLS. 0 uses the TLS listener's port."},
		maxConnections("stream", "stream", &c.MaxConnections),
		Setting{Keys: "stream.frame_max", Default: "1MiB", Value: binarySize(&c.FrameMax),
			Meaning: "Maximum size of a frame from a stream client. With 0, only max_message_size limits it."},
		Setting{Keys: "stream.initial_frame_max", Default: "8192", Value: binarySize(&c.InitialFrameMax),
			Meaning: "Maximum size of a frame from a stream client before its connection is open."},
		Setting{Keys: "stream.heartbeat", Default: "60s", Value: duration(&c.Heartbeat, time.Second),
			Meaning: "Heartbeat interval proposed to stream clients. A number without a unit is in seconds. 0 proposes no heartbeats."},
		Setting{Keys: "stream.max_super_stream_partitions", Default: "1000", Value: number(&c.MaxPartitions, frame.MaxElements),
			Meaning: "Maximum number of partitions of a super stream that a stream client creates."},
		Setting{Keys: "stream.max_uncompressed_sub_entry_batch_size", Flag: "stream-max-uncompressed-batch-size",
			Default: "64MiB", Value: size(&c.MaxUncompressedBytes),
			Meaning: "Maximum size of a sub-batch after decompression, up to 512 MiB. max_message_size applies to each of its messages."},
	)...)
}
