package stats

import "sync/atomic"

// UnsentReason is a front end's reason for dropping an outgoing message. It applies only to messages not stored in a queue.
type UnsentReason uint8

// Values of UnsentReason.
const (
	UnsentTooLarge       UnsentReason = iota // a QoS 0 or retained message exceeds an MQTT client's maximum packet size
	UnsentNoCredit                           // an AMQP 1.0 link has no credit for a direct reply
	UnsentSubscriberGone                     // an exclusive or auto-delete queue was deleted before the message was committed
	unsentReasons
)

// String returns the reason as a metric label.
func (r UnsentReason) String() string {
	return [...]string{"too_large", "no_credit", "subscriber_gone"}[r]
}

// Unsent counts dropped messages by UnsentReason.
type Unsent [unsentReasons]atomic.Uint64
