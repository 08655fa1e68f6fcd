package amqp091

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// Config holds the protocol settings. A zero field selects the default given in its comment.
type Config struct {
	// The server properties in connection.start. Clients check Product and Version.
	Product     string // default "RabbitMQ"
	Version     string // default "4.2.0"
	Platform    string // default "Go"
	Information string // default "Warren"
	ClusterName string // used until an operator names the cluster; default "warren"

	ChannelMax      uint16        // default 2047
	FrameMax        uint32        // default 131072
	InitialFrameMax uint32        // maximum frame size before connection.tune; default 8192
	Heartbeat       time.Duration // interval proposed to clients; default 60 s; negative means no heartbeats
	Prefetch        int           // default for channels without basic.qos; 0: no limit

	CloseTimeout    time.Duration // how long to wait for connection.close-ok; default 30 s
	ShutdownTimeout time.Duration // replaces CloseTimeout during shutdown; default 5 s
}

// maxHeartbeat is the most that connection.tune can express.
const maxHeartbeat = 65535 * time.Second

func (c Config) withDefaults() Config {
	c.Product = cmp.Or(c.Product, "RabbitMQ")
	c.Version = cmp.Or(c.Version, "4.2.0")
	c.Platform = cmp.Or(c.Platform, "Go")
	c.Information = cmp.Or(c.Information, "Warren")
	c.ClusterName = cmp.Or(c.ClusterName, "warren")
	c.ChannelMax = cmp.Or(c.ChannelMax, 2047)
	c.FrameMax = cmp.Or(c.FrameMax, 131072)
	c.InitialFrameMax = cmp.Or(c.InitialFrameMax, 8192)
	c.Heartbeat = cmp.Or(c.Heartbeat, 60*time.Second)
	c.CloseTimeout = cmp.Or(c.CloseTimeout, 30*time.Second)
	c.ShutdownTimeout = cmp.Or(c.ShutdownTimeout, 5*time.Second)
	return c
}

// MaxPropertyBytes returns the space available for properties in a content header frame.
func (c Config) MaxPropertyBytes() int {
	const classWeightAndSize = 12
	return int(c.withDefaults().FrameMax) - wire.FrameOverhead - classWeightAndSize
}

// Validate reports invalid settings.
func (c Config) Validate() error {
	c = c.withDefaults()
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	check(c.FrameMax >= wire.FrameMinSize && c.FrameMax <= 64<<20, "frame max %d is not in %d..%d", c.FrameMax, wire.FrameMinSize, 64<<20)
	check(c.InitialFrameMax >= wire.FrameMinSize && c.InitialFrameMax <= c.FrameMax,
		"initial frame max %d is not in %d..%d", c.InitialFrameMax, wire.FrameMinSize, c.FrameMax)
	check(c.Heartbeat <= maxHeartbeat, "heartbeat %v is above %v", c.Heartbeat, maxHeartbeat)
	check(c.Prefetch >= 0 && c.Prefetch <= math.MaxUint16, "prefetch %d is not in 0..%d", c.Prefetch, math.MaxUint16)
	check(c.CloseTimeout > 0, "close timeout %v is not positive", c.CloseTimeout)
	check(c.ShutdownTimeout > 0, "shutdown timeout %v is not positive", c.ShutdownTimeout)
	return errors.Join(errs...)
}
