package removal

import "time"

// Action says what became of a removed message.
type Action string

// The actions.
const (
	Discarded    Action = "discarded"     // the message left its queue and is gone
	DeadLettered Action = "dead_lettered" // the message left its queue for the dead-letter exchange
	Moved        Action = "moved"         // an operator moved the message to another queue
	NotStored    Action = "not_stored"    // the queue did not accept the message
	NotRouted    Action = "not_routed"    // the message matched no queue
)

// The reasons that a queue's ledger does not have. All other reasons are values of queue.Counter.Reason. The action NotStored has the reasons
// "duplicate", ReasonRefused and "queue_deleted".
const (
	ReasonRefused              = "refused"                // the queue was full, and its overflow setting rejected the publish
	ReasonUnroutable           = "unroutable"             // the message was dropped
	ReasonReturned             = "returned"               // the message was mandatory, and went back to its publisher
	ReasonUnroutableAfterDelay = "unroutable_after_delay" // a delayed message matched no queue when it became due
)

// Cause says where and why messages were removed.
type Cause struct {
	// Queue is the queue that removed or refused the messages. It is empty if Action is NotRouted.
	Queue string `json:"queue,omitempty"`
	// UnroutedBy is the exchange that found no queue. It is set only if Action is NotRouted, and "" is then the default exchange.
	UnroutedBy string `json:"unrouted_by,omitempty"`
	Action     Action `json:"action"`
	// Reason is a ledger reason, such as "expired", or one of the Reason constants. It is empty only in a Gap that has an Outcome.
	Reason string `json:"reason,omitempty"`
	// DeadLetterExchange is set only if Action is DeadLettered, and "" is then the default exchange.
	DeadLetterExchange string `json:"dead_letter_exchange,omitempty"`
	// Outcome is the ledger's reason for dropping a dead letter, such as "no_target" or "cycle". It is empty for a dead letter that is
	// pending or has reached its targets.
	Outcome string `json:"outcome,omitempty"`
}

// Identity holds the parts of a message by which users recognize it. Numbers appear as decimal text, and binary values that are not UTF-8
// as hexadecimal text. A long value is shortened to its start, "..." and a checksum, and a query for the full value still matches it.
type Identity struct {
	MessageID     string            `json:"message_id,omitempty"`
	CorrelationID string            `json:"correlation_id,omitempty"`
	Exchange      string            `json:"exchange"`
	RoutingKey    string            `json:"routing_key"`
	Headers       map[string]string `json:"headers,omitempty"` // without tables and arrays
	// HeadersTruncated is set if some headers were left out because of MaxHeaderBytes or MaxHeaders.
	HeadersTruncated bool `json:"headers_truncated,omitempty"`
}

// Entry is the removal of one message.
type Entry struct {
	VHost string    `json:"vhost"`
	Time  time.Time `json:"time"`
	Cause
	Identity
}

// Gap counts removed messages that were not identified. Any of them could be the message that a search looks for.
type Gap struct {
	VHost string    `json:"vhost"`
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
	Count uint64    `json:"count"`
	Cause
}

// Result is one node's response to a search.
type Result struct {
	Entries []Entry `json:"entries"`        // the newest matches, oldest first
	More    bool    `json:"more,omitempty"` // older matches were left out because of the search's limit
	Gaps    []Gap   `json:"gaps,omitempty"` // all gaps of the virtual host, oldest first

	// Started is when the node began to record. Since is the time after which the virtual host's entries and gaps cover every removal. It
	// is later than Started if the record has dropped old entries. Entries from before Since may remain.
	Started time.Time `json:"started"`
	Since   time.Time `json:"since"`
	// Truncated counts the entries that might match, but whose headers were truncated before the header in the query.
	Truncated uint64 `json:"truncated,omitempty"`
	// Pending counts the virtual host's removed messages that were still waiting to be identified.
	Pending uint64 `json:"pending,omitempty"`
}
