// Package history records what the clients of a chaos campaign observed, and judges it.
//
// Every check is a pure function of the recorded events, so a history file can be judged
// again later. An operation whose outcome the client did not learn may or may not have taken
// effect, and the checks accept both.
package history

import "time"

// Type says what an Event records, and therefore which of its fields are set.
type Type string

// Events of the clients.
const (
	// Declare sets the Rules for Queue. A queue without this event has the zero Rules.
	Declare Type = "declare"
	// Publisher registers a Client that publishes through Node until the campaign ends. Node is 0 if the node varies.
	Publisher Type = "publisher"
	// Publish is recorded before Client sends message Seq through Node. If the message is confirmed, it must arrive in every queue listed
	// in Queues.
	Publish Type = "publish"
	// Confirm is the basic.ack, accepted outcome, RECEIPT, PUBACK or PUBREC for message Seq of Client.
	Confirm Type = "confirm"
	// Unconfirmed means that a publish was rejected or its channel closed. The message may still arrive.
	Unconfirmed Type = "unconfirmed"
	// Deliver records that Subscription, on Node, received message Seq of Client from Queue. An MQTT subscriber is identified by Name
	// instead of Subscription.
	Deliver Type = "deliver"
	// Corrupt is a delivery from Queue with a body that no client published.
	Corrupt Type = "corrupt"
	// QueueLost means that the broker ended the subscription to a transient Queue on Node.
	QueueLost Type = "queue-lost"
	// Metadata records an Operation that was sent through Node. Since is its start time.
	Metadata Type = "metadata"
	// Depth is the Count of messages left in Queue after the final drain.
	Depth Type = "depth"
	// Complete ends an MQTT QoS 2 exchange (see Event.Open): PUBCOMP after a Confirm, or PUBREL after a Deliver.
	Complete Type = "complete"
	// Resume is the CONNACK for Client on Node. Client has a persistent MQTT session.
	Resume Type = "resume"
	// BadPacket is a packet from Node to Client that the protocol forbids.
	BadPacket Type = "bad-packet"
	// RetainedReader announces a reader on Node for the retained messages of Client.
	RetainedReader Type = "retained-reader"
	// Retained records that a subscriber on Node received retained message Seq of Client. Since is when it subscribed.
	Retained Type = "retained"
	// Commit is the Outcome of transaction Attempt, which acknowledges message Seq of Client and
	// publishes it to all Queues. A rollback has the outcome Refused.
	Commit Type = "commit"
	// Ack is recorded before Subscription acknowledges message Seq of Client from a Grouped Queue.
	Ack Type = "ack"
	// Cancel is the Outcome of a request to cancel the scheduled message Seq of Client.
	Cancel Type = "cancel"
	// Reschedule records the Outcome of a request to move scheduled message Seq of Client to the new time in Due.
	Reschedule Type = "reschedule"
	// Browse records that Subscription saw message Seq of Client without consuming it. Queue has no consumer at that time.
	Browse Type = "browse"
	// QueuePaused is recorded after a request to pause Queue has succeeded.
	QueuePaused Type = "queue-paused"
	// QueueResuming is recorded before a request to resume Queue.
	QueueResuming Type = "queue-resuming"
	// QueueResumed records the Outcome of a request to resume Queue.
	QueueResumed Type = "queue-resumed"
)

// Events of the fault injector.
const (
	// Start opens a history. Detail is the replay command and Name is the wall-clock time.
	Start Type = "start"
	// Fault begins a fault of kind Name. It may destroy the transient queues of Nodes.
	Fault Type = "fault"
	// Outage is recorded just before a fault takes Nodes out of service or cuts them off from the
	// majority. It supersedes any earlier Outage event of the same fault.
	Outage Type = "outage"
	// Paused is recorded after Node's process was suspended.
	Paused Type = "paused"
	// Resuming is recorded before Node's process is continued.
	Resuming Type = "resuming"
	// Note is a Detail for the reader of a history. No check uses it.
	Note Type = "note"
	// Heal is recorded when the cause of a fault is removed.
	Heal Type = "heal"
	// Checkpoint marks a deadline: operations that began before Event.Since must be complete by now. See Ledger.Overdue.
	Checkpoint Type = "checkpoint"
	// Recovered means that the cluster is fully replicated again after a fault.
	Recovered Type = "recovered"
	// Exit means that Node's process exited without being killed by the injector.
	Exit Type = "exit"
	// Digests records, in Replicas, the state checksum of every replica on every node.
	Digests Type = "digests"
	// Aborted means that the campaign could not continue, for the reason in Detail.
	Aborted Type = "aborted"
	// End closes a complete history.
	End Type = "end"
)

// Event is one line of a history. Nodes are numbered from 1.
type Event struct {
	At    time.Duration `json:"at"` // time since the campaign began
	Type  Type          `json:"type"`
	Since time.Duration `json:"since,omitempty"`
	Node  int           `json:"node,omitempty"`
	Nodes []int         `json:"nodes,omitempty"`

	Client       string   `json:"client,omitempty"`
	Seq          int      `json:"seq,omitempty"`
	Queue        string   `json:"queue,omitempty"`
	Queues       []string `json:"queues,omitempty"`
	Subscription int      `json:"subscription,omitempty"`
	Redelivered  bool     `json:"redelivered,omitempty"`
	Offset       int64    `json:"offset,omitempty"`
	Count        int      `json:"count,omitempty"`

	// Attempt tells apart the publishes of a message that is sent more than once.
	Attempt int64         `json:"attempt,omitempty"`
	Key     string        `json:"key,omitempty"`    // Publish: the message group
	Due     time.Duration `json:"due,omitempty"`    // Publish, Reschedule: the scheduled time
	Serial  bool          `json:"serial,omitempty"` // Deliver: the subscription's prefetch count is 1
	Outcome Outcome       `json:"outcome,omitempty"`

	Name      string `json:"name,omitempty"`
	Detail    string `json:"detail,omitempty"`
	Explained bool   `json:"explained,omitempty"` // Exit: a fault allows the exit, and it was not a panic
	Final     bool   `json:"final,omitempty"`     // Checkpoint, Digests: publishing has stopped
	Open      bool   `json:"open,omitempty"`      // Confirm, Deliver: a QoS 2 handshake is open until a Complete event
	Present   bool   `json:"present,omitempty"`   // Resume: the CONNACK's Session Present flag

	// The fields of the seam workload, which looks for message loss where features interact.
	Round    int           `json:"round,omitempty"`
	Target   string        `json:"target,omitempty"`
	Action   Action        `json:"action,omitempty"`
	TTL      time.Duration `json:"ttl,omitempty"`
	Settings *Settings     `json:"settings,omitempty"`
	Counts   *Counts       `json:"counts,omitempty"`

	Rules     *Rules     `json:"rules,omitempty"`
	Operation *Operation `json:"operation,omitempty"`
	Replicas  []Replica  `json:"replicas,omitempty"`
}

// Rules are the guarantees of one queue, or of one reader's view of a stream. The zero value
// requires that every confirmed message arrives, and that duplicates are flagged.
type Rules struct {
	// Ordered queues have one consumer at a time, which gets each publisher's messages in order.
	Ordered bool `json:"ordered,omitempty"`
	// Deferred queues are not consumed until the final drain.
	Deferred bool `json:"deferred,omitempty"`
	// DeadLetters marks a dead-letter target. Dead-lettering is at-least-once, so duplicates may lack the redelivered flag.
	DeadLetters bool `json:"dead_letters,omitempty"`
	// AtLeastOnce marks a queue whose MQTT publishers may resend messages, so duplicates may lack the redelivered flag.
	AtLeastOnce bool `json:"at_least_once,omitempty"`
	// ExactlyOnce queues never deliver a message twice, not even with the redelivered flag.
	ExactlyOnce bool `json:"exactly_once,omitempty"`
	// SessionOrdered queues deliver each publisher's messages in order across connections, ignoring redeliveries.
	SessionOrdered bool `json:"session_ordered,omitempty"`
	// SingleActive queues have several consumers, of which one is active.
	SingleActive bool `json:"single_active,omitempty"`
	// Delay is the TTL that must pass between a publish and the delivery from this queue.
	Delay time.Duration `json:"delay,omitempty"`
	// Stream names the stream that this reader reads from its first offset.
	Stream string `json:"stream,omitempty"`
	// Filtered means that the stream reader uses a filter, and so may skip offsets.
	Filtered bool `json:"filtered,omitempty"`
	// Grouped queues deliver the messages of a key in order, to one consumer at a time.
	Grouped bool `json:"grouped,omitempty"`
	// Lateness is how long after its due time a healthy cluster may deliver a scheduled message.
	Lateness time.Duration `json:"lateness,omitempty"`
	// RelativeTimes means that a message's delay is measured from when the broker stores the message.
	RelativeTimes bool `json:"relative_times,omitempty"`
	// Rate is a quota in messages per second. RateNodes is how many nodes share it, and Burst is the allowed excess in messages.
	Rate      int `json:"rate,omitempty"`
	RateNodes int `json:"rate_nodes,omitempty"`
	Burst     int `json:"burst,omitempty"`
	// Capacity is the number of messages that a storage quota allows. The publisher may be blocked until the final drain.
	Capacity int `json:"capacity,omitempty"`
	// Measured queues are included in the confirm and delivery gap statistics. Their clients use the two nodes below.
	Measured      bool `json:"measured,omitempty"`
	PublisherNode int  `json:"publisher_node,omitempty"`
	ConsumerNode  int  `json:"consumer_node,omitempty"`
}

// Replica is the digest of one node's replica of a queue group after applying entry Index.
type Replica struct {
	Node  int    `json:"node"`
	Group uint64 `json:"group"`
	Index uint64 `json:"index"`
	Hash  uint64 `json:"hash,string"`
}
