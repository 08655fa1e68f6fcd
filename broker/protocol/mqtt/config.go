package mqtt

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/auth"
)

// Config holds the mqtt.* settings. Start from DefaultConfig: zero values are not replaced by defaults.
type Config struct {
	// VHost is the default virtual host for clients (mqtt.vhost).
	VHost string
	// Exchange is the topic exchange that carries all MQTT messages (mqtt.exchange).
	Exchange string

	// AllowAnonymous admits clients without credentials (mqtt.allow_anonymous).
	AllowAnonymous bool
	// DefaultUser and DefaultPass are the credentials used for anonymous clients. If DefaultUser is empty, these clients log
	// in as the node's anonymous user (anonymous_login_user).
	DefaultUser, DefaultPass string
	// CertLogin lets a client without credentials log in as the user named in its certificate (mqtt.ssl_cert_login).
	CertLogin bool
	// CertClientID selects a name from the client's certificate. The client ID must equal that name. Nil disables the check
	// (mqtt.ssl_cert_client_id_from, mqtt.ssl_cert_login_san_type, mqtt.ssl_cert_login_san_index).
	CertClientID *auth.CertLogin
	// DisconnectOnUnauthorized closes a connection after a denied publish or subscription (mqtt.disconnect_on_unauthorized).
	DisconnectOnUnauthorized bool
	// LoginTimeout limits the wait for a new connection's CONNECT packet (mqtt.login_timeout).
	LoginTimeout time.Duration
	// MaxConnections limits the MQTT connections of this node. Zero means no limit (mqtt.max_connections).
	MaxConnections int
	// MaxWebConnections limits WebSocket connections, which are counted separately (web_mqtt.max_connections).
	MaxWebConnections int

	// Prefetch limits the unacknowledged QoS 1 and 2 messages that are sent to one client (mqtt.prefetch).
	Prefetch int
	// MailboxSoftLimit limits the number of QoS 0 messages buffered for a client while its socket is busy. Zero disables the limit
	// (mqtt.mailbox_soft_limit).
	MailboxSoftLimit int
	// MaxSessionExpiry caps the session expiry interval, in seconds. NeverExpires means no cap
	// (mqtt.max_session_expiry_interval_seconds).
	MaxSessionExpiry uint32
	// QuorumQueues makes persistent sessions use quorum queues instead of classic queues. Both types are replicated
	// (mqtt.durable_queue_type).
	QuorumQueues bool

	// MaxPacketSizeUnauthenticated limits the CONNECT packet, in bytes (mqtt.max_packet_size_unauthenticated).
	MaxPacketSizeUnauthenticated int
	// MaxPacketSize limits the size of packets after CONNECT, in bytes. The node's max_message_size applies if it is lower
	// (mqtt.max_packet_size_authenticated).
	MaxPacketSize int
	// TopicAliasMaximum limits the topic aliases of a connection, in each direction (mqtt.topic_alias_maximum).
	TopicAliasMaximum int
	// Sparkplug affects topics that start with "spAv1.0/" or "spBv1.0/". If it is set, the dot in that prefix becomes "___" in the routing
	// key (mqtt.sparkplug).
	Sparkplug bool
}

// NeverExpires is a special expiry interval that keeps a session until the client discards it.
const NeverExpires = math.MaxUint32

const (
	minPacketSize = 16
	maxPacketSize = 268_435_455 + 5 // MQTT's maximum Remaining Length, plus 5 bytes of fixed header
	// maxPrefetch keeps the number of messages in flight well below the size of each packet ID range (see queueIDs).
	maxPrefetch = 8192
)

// DefaultConfig returns the default settings.
func DefaultConfig() Config {
	return Config{
		VHost:                        "/",
		Exchange:                     "amq.topic",
		AllowAnonymous:               true,
		DefaultUser:                  "guest",
		DefaultPass:                  "guest",
		DisconnectOnUnauthorized:     true,
		LoginTimeout:                 10 * time.Second,
		Prefetch:                     10,
		MailboxSoftLimit:             200,
		MaxSessionExpiry:             86400,
		MaxPacketSizeUnauthenticated: 64 << 10,
		MaxPacketSize:                16 << 20,
		TopicAliasMaximum:            16,
	}
}

// Validate reports every invalid setting under its configuration key.
func (c Config) Validate() error {
	var errs []error
	within := func(key string, value, low, high int64) {
		if value < low || value > high {
			errs = append(errs, fmt.Errorf("mqtt.%s is %d; set it to a value from %d to %d", key, value, low, high))
		}
	}
	if c.VHost == "" {
		errs = append(errs, errors.New("mqtt.vhost is empty; set it to the name of a virtual host"))
	}
	if c.Exchange == "" {
		errs = append(errs, errors.New("mqtt.exchange is empty; set it to the name of a topic exchange"))
	}
	if c.LoginTimeout <= 0 {
		errs = append(errs, fmt.Errorf("mqtt.login_timeout is %v; set it to a positive duration", c.LoginTimeout))
	}
	within("max_connections", int64(c.MaxConnections), 0, math.MaxInt32)
	within("prefetch", int64(c.Prefetch), 1, maxPrefetch)
	within("mailbox_soft_limit", int64(c.MailboxSoftLimit), 0, math.MaxInt32)
	within("max_packet_size_unauthenticated", int64(c.MaxPacketSizeUnauthenticated), minPacketSize, maxPacketSize)
	within("max_packet_size_authenticated", int64(c.MaxPacketSize), minPacketSize, maxPacketSize)
	within("topic_alias_maximum", int64(c.TopicAliasMaximum), 0, math.MaxUint16)
	if c.CertClientID != nil {
		within("ssl_cert_login_san_index", int64(c.CertClientID.SANIndex), 0, math.MaxInt32)
	}
	return errors.Join(errs...)
}
