package stats

import "sync/atomic"

// UnsentReason is why a front end dropped a message that no queue holds for the client.
type UnsentReason uint8

// The reasons for dropping such a message.
const (
	UnsentTooLarge       UnsentReason = iota // a QoS 0 or retained message exceeds an MQTT client's maximum packet size
	UnsentNoCredit                           // an AMQP 1.0 link has no credit for a direct reply
	UnsentSubscriberGone                     // an exclusive or auto-delete queue ended before the commit of a message for it
	unsentReasons
)

// String returns the reason as a metric label.
func (r UnsentReason) String() string {
	return [...]string{"too_large", "no_credit", "subscriber_gone"}[r]
}

// Unsent counts dropped messages by UnsentReason.
type Unsent [unsentReasons]atomic.Uint64
