package history

import "time"

// Events of the seam workload, which tests how features interact. Each Round has its own queues and its own Seq numbers. A request is
// recorded when its Outcome is known or the client gives up. Event.Since is the request's start time.
const (
	// SeamConfigure records new Settings for Queue. They result from a declaration, or from setting or removing the queue's policy.
	SeamConfigure Type = "seam-configure"
	// SeamPublish is one attempt to publish message Seq to Queue. TTL is the per-message TTL.
	SeamPublish Type = "seam-publish"
	// SeamDeliver is the delivery of message Seq from Queue. It is recorded before the consumer performs the Action. Since is when
	// the consumer began to connect.
	SeamDeliver Type = "seam-deliver"
	// SeamDisconnect records that a consumer of Queue closed its connection. Unrecorded deliveries may have been in flight.
	SeamDisconnect Type = "seam-disconnect"
	// SeamExtensionRefused records that the broker refused to extend the consumer timeout of message Seq. Since is when the consumer sent the
	// previous extension, which succeeded.
	SeamExtensionRefused Type = "seam-extension-refused"
	// SeamPurge removes Count messages from Queue.
	SeamPurge Type = "seam-purge"
	// SeamRemove deletes Count copies of message Seq from Queue.
	SeamRemove Type = "seam-remove"
	// SeamMove moves Count messages from Queue to Target.
	SeamMove Type = "seam-move"
	// SeamShovel starts a shovel from Queue to Target.
	SeamShovel Type = "seam-shovel"
	// SeamRecreate deletes Queue, and declares and binds it again.
	SeamRecreate Type = "seam-recreate"
	// SeamAudit records the broker's Counts for Queue. They are read from a healthy cluster after the round's queues are drained.
	SeamAudit Type = "seam-audit"
)

// Action is what a consumer does with a delivery.
type Action string

// The actions. Only Accept ends the broker's responsibility for a message.
const (
	Accept  Action = "accept"
	Reject  Action = "reject"
	Requeue Action = "requeue"
	Forward Action = "forward" // acknowledge the message and publish it to Target, in one transaction
)

// Settings are the effective settings of a queue. A zero value means unset.
type Settings struct {
	TTL           time.Duration `json:"ttl,omitempty"`
	MaxLength     int           `json:"max_length,omitempty"`
	Overflow      string        `json:"overflow,omitempty"` // empty for drop-head
	DeliveryLimit int           `json:"delivery_limit,omitempty"`
	DeadLetterTo  string        `json:"dead_letter_to,omitempty"`
	Deduplicate   bool          `json:"deduplicate,omitempty"`
	Grouped       bool          `json:"grouped,omitempty"`
	Stream        bool          `json:"stream,omitempty"`
	AtMostOnce    bool          `json:"at_most_once,omitempty"` // the queue belongs to an MQTT session with a QoS 0 subscription

	DeliveryRate float64 `json:"delivery_rate,omitempty"` // messages per second
	Backoff      bool    `json:"backoff,omitempty"`       // every requeue is delayed; see BackoffMin
	Extendable   bool    `json:"extendable,omitempty"`    // the consumer timeout is JobTimeout, and consumers may extend it
}

// Counts holds a queue's counters of stored and removed messages, which the HTTP API calls the queue's ledger.
type Counts struct {
	Stored       int            `json:"stored"`
	Held         int            `json:"held"`
	Removed      int            `json:"removed"`
	Acknowledged int            `json:"acknowledged"`
	Moved        int            `json:"moved"`
	Duplicates   int            `json:"duplicates"`
	Discarded    map[string]int `json:"discarded"`
	DeadLettered map[string]int `json:"dead_lettered"`
	DeadLetters  map[string]int `json:"dead_letters"`

	SettledOnPrimary int `json:"settled_on_primary,omitempty"`
}
