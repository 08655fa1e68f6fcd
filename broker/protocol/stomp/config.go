package stomp

import (
	"errors"
	"fmt"
	"time"
)

// Config holds the STOMP settings. Start from DefaultConfig.
type Config struct {
	// DefaultUser and DefaultPass are the credentials used if a client sends no login header. If DefaultUser is empty, such clients are
	// refused.
	DefaultUser string // stomp.default_user
	DefaultPass string // stomp.default_pass
	// DefaultVHost is the vhost of a client that sends no host header.
	DefaultVHost string // stomp.default_vhost
	// DefaultTopicExchange is the exchange behind /topic destinations.
	DefaultTopicExchange string // stomp.default_topic_exchange
	// DefaultNackRequeue applies to a NACK without a requeue header.
	DefaultNackRequeue bool // stomp.default_nack_requeue
	// ImplicitConnect lets TCP and TLS clients omit CONNECT.
	ImplicitConnect bool // stomp.implicit_connect
	// HideServerInfo omits the server header from CONNECTED.
	HideServerInfo bool // stomp.hide_server_info
	// ServerInfo is the value of the server header in CONNECTED.
	ServerInfo string // product.name and product.version
	// SSLCertLogin authenticates a client by its certificate if it sends no login header.
	SSLCertLogin bool // stomp.ssl_cert_login
	// UseHTTPAuth takes a WebSocket client's credentials from the HTTP upgrade request instead of from CONNECT. If the request has no
	// credentials, the client logs in as the default user.
	UseHTTPAuth bool // web_stomp.use_http_auth

	// LoginTimeout bounds the time from accepting a connection to CONNECTED.
	LoginTimeout time.Duration // stomp.login_timeout
	// MaxFrameSize bounds a client's frame in bytes, headers included.
	MaxFrameSize int // stomp.max_frame_size
	// MaxFrameSizeUnauthenticated is the frame size limit before login. MaxFrameSize applies if it is lower.
	MaxFrameSizeUnauthenticated int // stomp.max_frame_size_unauthenticated
	// MaxConnections limits this node's STOMP connections over TCP and TLS. MaxWebConnections is the corresponding limit for WebSocket.
	// Zero means no STOMP-specific limit.
	MaxConnections    int // stomp.max_connections
	MaxWebConnections int // web_stomp.max_connections
}

// The valid range of MaxFrameSize and MaxFrameSizeUnauthenticated.
const (
	minFrameSize = 256
	maxFrameSize = 512 << 20
)

// DefaultConfig returns RabbitMQ's defaults.
func DefaultConfig() Config {
	return Config{
		DefaultUser:                 "guest",
		DefaultPass:                 "guest",
		DefaultVHost:                "/",
		DefaultTopicExchange:        "amq.topic",
		DefaultNackRequeue:          true,
		ServerInfo:                  "RabbitMQ/4.2.0",
		LoginTimeout:                10 * time.Second,
		MaxFrameSize:                4 << 20,
		MaxFrameSizeUnauthenticated: 64 << 10,
	}
}

// Validate reports every invalid setting by its key.
func (c Config) Validate() error {
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	name := func(key, value string) {
		check(value != "" && len(value) <= 255, "%s = %q is invalid; use a name of 1 to 255 bytes", key, value)
	}
	size := func(key string, value int) {
		check(value >= minFrameSize && value <= maxFrameSize, "%s = %d is out of range; use %d to %d bytes", key, value, minFrameSize, maxFrameSize)
	}
	name("stomp.default_vhost", c.DefaultVHost)
	name("stomp.default_topic_exchange", c.DefaultTopicExchange)
	size("stomp.max_frame_size", c.MaxFrameSize)
	size("stomp.max_frame_size_unauthenticated", c.MaxFrameSizeUnauthenticated)
	check(c.LoginTimeout > 0, "stomp.login_timeout = %v is invalid; use a positive duration", c.LoginTimeout)
	check(c.MaxConnections >= 0, "stomp.max_connections = %d is negative; use 0 for no limit", c.MaxConnections)
	check(c.MaxWebConnections >= 0, "web_stomp.max_connections = %d is negative; use 0 for no limit", c.MaxWebConnections)
	return errors.Join(errs...)
}
