package stream

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/warrenmq/warren/internal/stream/frame"
)

// Config holds the settings of the stream protocol. Start from DefaultConfig.
type Config struct {
	// The server properties. Clients enable features by Version.
	Product, Version string
	ClusterName      string // used until an operator names the cluster

	FrameMax        uint32        // stream.frame_max, which Publish frames may exceed; 0: limited only by max_message_size
	InitialFrameMax uint32        // stream.initial_frame_max: the limit until the connection is open
	Heartbeat       time.Duration // stream.heartbeat: the interval that the server proposes; 0: none
	StepTimeout     time.Duration // for each step of the handshake

	MaxConnections       int // stream.max_connections, per node; 0: no limit of its own
	MaxPartitions        int // stream.max_super_stream_partitions
	MaxUncompressedBytes int // stream.max_uncompressed_sub_entry_batch_size
}

// The ranges of the settings.
const (
	minFrameMax  = 1 << 10
	maxSizeLimit = 512 << 20

	maxHeartbeatSeconds = math.MaxUint16
)

// DefaultConfig returns RabbitMQ's defaults.
func DefaultConfig() Config {
	return Config{
		Product: "RabbitMQ", Version: "4.2.0", ClusterName: "warren",
		FrameMax: 1 << 20, InitialFrameMax: 8 << 10, Heartbeat: time.Minute, StepTimeout: 10 * time.Second,
		MaxPartitions: 1000, MaxUncompressedBytes: 64 << 20,
	}
}

// Validate reports every invalid setting by its key.
func (c Config) Validate() error {
	var errs []error
	check := func(key string, value, least, most int64) {
		if value < least || value > most {
			errs = append(errs, fmt.Errorf("%s = %d is out of range; use %d to %d", key, value, least, most))
		}
	}
	if c.FrameMax != 0 {
		check("stream.frame_max", int64(c.FrameMax), minFrameMax, maxSizeLimit)
	}
	check("stream.initial_frame_max", int64(c.InitialFrameMax), minFrameMax, 1<<20)
	check("stream.heartbeat", int64(c.Heartbeat/time.Second), 0, maxHeartbeatSeconds)
	check("stream.max_connections", int64(c.MaxConnections), 0, math.MaxInt64)
	check("stream.max_super_stream_partitions", int64(c.MaxPartitions), 1, frame.MaxElements)
	check("stream.max_uncompressed_sub_entry_batch_size", int64(c.MaxUncompressedBytes), 1, maxSizeLimit)
	if c.StepTimeout <= 0 {
		errs = append(errs, fmt.Errorf("the stream handshake timeout %v is invalid; use a positive duration", c.StepTimeout))
	}
	return errors.Join(errs...)
}
