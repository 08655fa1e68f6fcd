package history

// Events of the streams workload. It also records Publish, whose Queues list the message's streams and the other readers that must get it.
// A stream's main reader has the stream's name. In the events below, Target is the stream and Queue is the reader.
const (
	// StreamDeclare sets the StreamRules of Target.
	StreamDeclare Type = "stream-declare"
	// StreamSubscribe records that Subscription starts From a position. Since is when it was requested. Each activation of a single active
	// consumer counts as a new subscription.
	StreamSubscribe Type = "stream-subscribe"
	// StreamRead records that Subscription read message Seq of Client at Offset. The first message of a chunk has its Timestamp.
	StreamRead Type = "stream-read"
	// StreamCommit records the Outcome of a transaction that publishes message Seq of Client to the streams in Queues.
	StreamCommit Type = "stream-commit"
	// StreamSequence records that Seq is the highest stored ID of the named publisher Client. Since is when the query began.
	StreamSequence Type = "stream-sequence"
	// StreamStore is recorded before a reader stores Offset, or acknowledges it as a named AMQP consumer.
	StreamStore Type = "stream-store"
	// StreamQuery records a reader's stored Offset, or -1. Since is when the query began. A Final query was repeated until the reader had
	// stored the end of the stream, or until a timeout.
	StreamQuery Type = "stream-query"
	// StreamAudit records that Target ended up with Count messages from Offset on, and with the ledger Counts.
	StreamAudit Type = "stream-audit"
	// StreamFiles lists the segment Files of each node at the end.
	StreamFiles Type = "stream-files"
)

// Position is where a subscription starts.
type Position string

// The positions.
const (
	FromFirst  Position = "first"
	FromNext   Position = "next"
	FromOffset Position = "offset" // at Event.Offset
	FromTime   Position = "time"   // at Event.Timestamp
	FromStored Position = "stored" // after the reader's stored offset
)

// StreamRules describe a stream and its clients.
type StreamRules struct {
	// Keeps is the number of messages that retention must leave, or 0 without retention. With retention, the stream has only one named
	// publisher, so the message numbers determine the offsets.
	Keeps int `json:"keeps,omitempty"`
	// Named publishers resend each message until it is confirmed.
	Named []string `json:"named,omitempty"`
	// DeadLetters is the publisher whose messages arrive as dead letters: at least once, and in any order.
	DeadLetters string `json:"dead_letters,omitempty"`
	// Filtered is the reader that may skip offsets.
	Filtered string `json:"filtered,omitempty"`
	// Pinned is the reader that stores all its offsets through one node. Another reader's stored offset can go back, because a store through
	// a node that it has left may be applied late.
	Pinned string `json:"pinned,omitempty"`
	// Group is the reader that consists of single active consumers.
	Group string `json:"group,omitempty"`
}
