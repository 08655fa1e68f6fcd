package mqttstate

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xslices"
)

const (
	// NeverExpires is a special expiry interval that keeps a session until it is explicitly removed.
	NeverExpires uint32 = math.MaxUint32
	// MaxClientIDLength is the maximum length of a client ID. With a longer ID, the result of QueueName would be too long for a queue.
	MaxClientIDLength = maxQueueName - len("mqtt-subscription-qos1")
	// MaxMessageBytes bounds the Size of a will, and of a retained message in the meta group. Both must fit into one meta command.
	MaxMessageBytes = 1_000_000
	// MaxShares bounds the shared subscriptions of a session.
	MaxShares = 1024
	// maxShareBytes bounds the names and filters of a session's shared subscriptions, so that a restored session fits into one meta command.
	// Only filters over 255 bytes can reach it.
	maxShareBytes = 512 << 10
	// MaxInFlight limits a session's in-flight QoS 2 messages in each direction. It equals the number of possible packet IDs.
	MaxInFlight = math.MaxUint16

	maxQueueName = 255
)

var (
	// ErrFenced means that the connection does not own the session.
	ErrFenced = errors.New("the MQTT session is not owned by this connection")
	// ErrLimit means that a limit on sessions, wills or subscriptions is reached.
	ErrLimit = errors.New("MQTT session limit reached")
	// ErrRetainedLimit means that the limit on the number or total size of retained messages is reached.
	ErrRetainedLimit = errors.New("retained message limit reached")
	// ErrTooLarge means that a retained message, a will or a command exceeds its size limit.
	ErrTooLarge = errors.New("too large for the cluster's MQTT state")
	// ErrInvalid means that a command has an invalid field.
	ErrInvalid = errors.New("invalid MQTT state change")
	// ErrNoVHost means that the virtual host does not exist.
	ErrNoVHost = errors.New("virtual host not found")
	// ErrUnsupported means that the cluster level is too low for MQTT.
	ErrUnsupported = errors.New("MQTT requires cluster level 2; upgrade all nodes")
	// ErrUnavailable means that the outcome of a command is unknown, or that the local copy may be stale.
	ErrUnavailable = errors.New("the cluster's MQTT state is not available")
)

// Limits caps the size of the state, which every node keeps in memory and in meta group snapshots. A zero field selects the default.
type Limits struct {
	Sessions         int64 // number of session records plus pending wills; default 1,000,000
	WillBytes        int64 // total Size of stored and pending wills; default 128 MiB
	RetainedMessages int64 // default 100,000
	RetainedBytes    int64 // total Size of retained messages; default 64 MiB
}

// MaxRetainedBytes caps Limits.RetainedBytes, so that meta group snapshots stay within their size limit.
const MaxRetainedBytes = 1 << 30

// WithDefaults returns the effective limits. Each Batch includes these limits, so replicas with different settings or versions still apply
// the same values.
func (l Limits) WithDefaults() Limits {
	return Limits{
		Sessions:         cmp.Or(l.Sessions, 1_000_000),
		WillBytes:        cmp.Or(l.WillBytes, 128<<20),
		RetainedMessages: cmp.Or(l.RetainedMessages, 100_000),
		RetainedBytes:    min(cmp.Or(l.RetainedBytes, 64<<20), MaxRetainedBytes),
	}
}

// Key identifies a session.
type Key struct{ VHost, ClientID string }

// Compare orders keys by virtual host, then by client ID.
func (k Key) Compare(other Key) int {
	if c := strings.Compare(k.VHost, other.VHost); c != 0 {
		return c
	}
	return strings.Compare(k.ClientID, other.ClientID)
}

// Process identifies a node's process. It changes when the node restarts.
type Process struct {
	Node  string // the node's server ID
	Epoch uint64
}

// Owner is the connection that holds a session.
type Owner struct {
	Process    Process
	Connection string
}

// Message is a retained message or a will message. Its slices must not be modified after the Message is submitted to or returned by a
// Store.
type Message struct {
	Topic      string
	QoS        uint8
	Payload    []byte
	Properties []byte // opaque to this package
	Expiry     uint32 // Message Expiry Interval in seconds; 0 means none
	ClientID   string // the publisher's client ID
}

// Size is the number of bytes that count against the limits.
func (m *Message) Size() int {
	return len(m.Topic) + len(m.Payload) + len(m.Properties) + len(m.ClientID)
}

// Retained is a stored retained message. It is immutable.
type Retained struct {
	Message
	Stored time.Time
}

// ExpiresAt returns the message's expiration time, or the zero time if the message never expires.
func (r *Retained) ExpiresAt() time.Time {
	if r.Expiry == 0 {
		return time.Time{}
	}
	return after(r.Stored, r.Expiry)
}

// Expired reports whether the message has expired by the given time.
func (r *Retained) Expired(now time.Time) bool { return r.Expiry != 0 && !now.Before(r.ExpiresAt()) }

// Will is a client's will message. It is immutable.
type Will struct {
	Message
	Retain bool
	Delay  uint32 // Will Delay Interval in seconds
	// InternalUser is set if the cluster stores the user's permissions. They can then be checked even after the client is gone.
	InternalUser bool
}

// Inbound maps the packet ID of a received QoS 2 message to its deduplication number. The mapping is kept until PUBREL.
type Inbound struct {
	PacketID uint16
	Number   uint64
}

// Delivery identifies a message in a queue.
type Delivery struct {
	Queue queue.ID
	Seq   uint64
}

func (d Delivery) compare(other Delivery) int {
	return cmp.Or(cmp.Compare(d.Queue, other.Queue), cmp.Compare(d.Seq, other.Seq))
}

// Pinned records the QoS at which an unacknowledged message was sent. A resumed session resends the message at that
// QoS even if its subscriptions have changed.
type Pinned struct {
	Delivery
	QoS uint8
}

// CompletedMark returns the entry of Session.Pinned that marks a released message as completed. No message in flight has QoS 0, so that
// value is free. A node of an earlier release ignores the pin of a released message and resends PUBREL, which is harmless.
func CompletedMark(d Delivery) Pinned { return Pinned{Delivery: d} }

// Completed reports whether the client has sent PUBCOMP for a message in s.Released. Such a message stays listed until it has left its
// queue.
func (s *Session) Completed(d Delivery) bool {
	i, found := slices.BinarySearchFunc(s.Pinned, CompletedMark(d), byDelivery)
	return found && s.Pinned[i] == CompletedMark(d)
}

// AwaitingPubcomp counts the released messages that the client has not completed.
func (s *Session) AwaitingPubcomp() int {
	return xslices.Count(s.Released, func(d Delivery) bool { return !s.Completed(d) })
}

// Share is a session's shared subscription.
type Share struct {
	Name, Filter string
	Options      uint8  // opaque to this package
	ID           uint32 // subscription identifier
}

func (s Share) compare(other Share) int {
	return cmp.Or(strings.Compare(s.Name, other.Name), strings.Compare(s.Filter, other.Filter))
}

// Session is the record of a session.
type Session struct {
	Key
	Generation   uint64
	Producer     queue.ProducerID // unique to this session's lifetime
	Owner        Owner            // zero while disconnected
	User         string
	Expiry       uint32    // Session Expiry Interval in seconds
	Disconnected time.Time // zero while connected, here or on a standby's primary
	Will         *Will
	HasQueue     bool         // the session's queue was created; if it no longer exists, the session has lost its subscriptions
	NextNumber   uint64       // the next inbound publish number
	Inbound      []Inbound    // sorted by packet ID
	Released     []Delivery   // sorted list of outbound QoS 2 messages acknowledged with PUBREC
	Pinned       []Pinned     // sorted
	Shares       []Share      // sorted by name and filter
	Replay       []ReplayNote // sorted by number

	// Flows is set once a queue group stores the flows. LoadFlows must then fill in NextNumber, Inbound, Released, Pinned and Replay.
	Flows FlowLocation
}

// Connected reports whether a connection owns the session.
func (s *Session) Connected() bool { return s.Owner != Owner{} }

// ExpiresAt returns the session's expiration time, or the zero time if the session is connected or never expires.
func (s *Session) ExpiresAt() time.Time {
	if s.Connected() || s.Disconnected.IsZero() || s.Expiry == NeverExpires {
		return time.Time{}
	}
	return after(s.Disconnected, s.Expiry)
}

func after(t time.Time, seconds uint32) time.Time { return t.Add(time.Duration(seconds) * time.Second) }

// QueueName returns the name of a session's queue. RabbitMQ uses the same name.
func QueueName(clientID string) string { return "mqtt-subscription-" + clientID + "qos1" }

// ShareQueueName returns the name of a shared subscription's queue. If the name is too long or contains a line break, it is truncated and a
// hash is appended.
func ShareQueueName(name, filter string) string {
	full := "mqtt-share-" + name + "/" + filter
	if len(full) <= maxQueueName && !strings.ContainsAny(full, "\r\n") {
		return full
	}
	prefix := strings.ToValidUTF8(full[:min(len(full), 200)], "")
	if i := strings.IndexAny(prefix, "\r\n"); i >= 0 {
		prefix = prefix[:i]
	}
	// A shortened name cannot collide with a full one: it ends in "#<hash>", and in a valid filter nothing can follow "#".
	return fmt.Sprintf("%s#%.16x", prefix, sha256.Sum256([]byte(full)))
}
