// Package history records and checks the observations of a chaos campaign's clients.
//
// Every check is a pure function of the recorded events, so a history file can be checked again later. An operation with an unknown outcome
// may or may not have taken effect. The checks accept both cases.
package history

import "time"

// Type is the kind of an Event. It determines which fields of the Event are set.
type Type string

// Events of the clients.
const (
	// Declare sets the Rules for Queue. Without this event, a queue uses the zero value of Rules.
	Declare Type = "declare"
	// Publisher registers a Client that publishes through Node until the campaign ends. Node is 0 if the node varies.
	Publisher Type = "publisher"
	// Publish is recorded before Client sends message Seq through Node. If the message is confirmed, it must arrive in every queue listed
	// in Queues.
	Publish Type = "publish"
	// Confirm records the confirm for message Seq of Client: a basic.ack, an "accepted" outcome, RECEIPT, PUBACK or PUBREC.
	Confirm Type = "confirm"
	// Unconfirmed means that a publish was rejected or its channel closed. The message may still arrive.
	Unconfirmed Type = "unconfirmed"
	// Deliver records that Queue delivered message Seq of Client to Subscription on Node. For MQTT subscribers, Name replaces Subscription.
	Deliver Type = "deliver"
	// Corrupt means that Queue delivered a body that matches no published message.
	Corrupt Type = "corrupt"
	// QueueLost means that the broker ended the subscription to a transient Queue on Node.
	QueueLost Type = "queue-lost"
	// ConsumerCanceled means that Node canceled the consumer of a Queue with Rules.Flow.
	ConsumerCanceled Type = "consumer-canceled"
	// Metadata records an Operation sent through Node. Event.Since is the operation's start time.
	Metadata Type = "metadata"
	// Depth is the Count of messages left in Queue after the final drain.
	Depth Type = "depth"
	// Complete ends an MQTT QoS 2 handshake (see Event.Open). It records the PUBCOMP after a Confirm, or the PUBREL after a Deliver.
	Complete Type = "complete"
	// Resume records the CONNACK from Node to a Client with a persistent MQTT session.
	Resume Type = "resume"
	// BadPacket means that a packet from Node to Client violated the protocol.
	BadPacket Type = "bad-packet"
	// RetainedReader registers an MQTT subscriber on Node that reads the retained messages published by Client.
	RetainedReader Type = "retained-reader"
	// Retained records that a subscriber on Node received retained message Seq of Client. Event.Since is the subscription time.
	Retained Type = "retained"
	// Commit records the Outcome of the transaction identified by Attempt. The transaction acknowledges message Seq of Client and
	// republishes the message to all Queues. A rollback has the outcome Refused.
	Commit Type = "commit"
	// Ack is recorded before Subscription acknowledges message Seq of Client from a Grouped Queue.
	Ack Type = "ack"
	// Cancel is the Outcome of a request to cancel the scheduled message Seq of Client.
	Cancel Type = "cancel"
	// Reschedule records the Outcome of a request to move scheduled message Seq of Client to the new time in Due.
	Reschedule Type = "reschedule"
	// Browse records that Subscription read message Seq of Client without consuming the message. Queue has no consumer during browsing.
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
	// Start is the first event of a history. Detail is the replay command, and Name is the wall-clock time. It also holds Untimed.
	Start Type = "start"
	// Fault marks the start of a fault. Name is the kind of fault. Nodes lists the nodes that may lose their transient queues.
	Fault Type = "fault"
	// Outage is recorded just before a fault takes Nodes out of service or cuts them off from the
	// majority. It supersedes any earlier Outage event of the same fault.
	Outage Type = "outage"
	// Paused is recorded after Node's process was suspended.
	Paused Type = "paused"
	// Resuming is recorded before Node's process is continued.
	Resuming Type = "resuming"
	// Note carries a human-readable remark in Detail. The checks ignore it.
	Note Type = "note"
	// QueueMove is a request to move Queue to another node. Name is its moves.Outcome. The checks ignore it.
	QueueMove Type = "queue-move"
	// FaultSkipped names in Detail a kind of fault that the campaign cannot inject, and the reason.
	FaultSkipped Type = "fault-skipped"
	// Heal is recorded when the cause of a fault is removed.
	Heal Type = "heal"
	// Checkpoint marks the deadline for all operations started before Event.Since. See Ledger.Overdue.
	Checkpoint Type = "checkpoint"
	// Recovered means that the cluster is fully replicated again after a fault.
	Recovered Type = "recovered"
	// Exit means that Node's process exited without being killed by the injector.
	Exit Type = "exit"
	// CorruptionReported means that Node reported corrupt data, although the only faults were kills. Detail is the report.
	CorruptionReported Type = "corruption-reported"
	// Digests records the state checksum of every replica on every node. The checksums are in Event.Replicas.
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

	// Attempt distinguishes repeated publishes of the same message.
	Attempt int64         `json:"attempt,omitempty"`
	Key     string        `json:"key,omitempty"`    // Publish: the message group
	Due     time.Duration `json:"due,omitempty"`    // Publish, Reschedule: the scheduled time
	Serial  bool          `json:"serial,omitempty"` // Deliver: the subscription's prefetch count is 1
	Outcome Outcome       `json:"outcome,omitempty"`
	Step    Step          `json:"step,omitempty"`
	Limit   time.Duration `json:"limit,omitempty"` // Fault: the longest allowed gap between the confirms of a flow

	Name      string `json:"name,omitempty"`
	Detail    string `json:"detail,omitempty"`
	Explained bool   `json:"explained,omitempty"` // Exit: the current fault allows the exit, and the node did not panic
	Final     bool   `json:"final,omitempty"`     // Checkpoint, Digests: publishing has stopped
	Open      bool   `json:"open,omitempty"`      // Confirm, Deliver: a QoS 2 handshake is open until a Complete event
	Untimed   bool   `json:"untimed,omitempty"`   // Start: the machine may be arbitrarily slow
	Present   bool   `json:"present,omitempty"`   // Resume: the CONNACK's Session Present flag

	// Fields for the "seam" workload, which looks for message loss caused by interactions between features.
	Round    int           `json:"round,omitempty"`
	Target   string        `json:"target,omitempty"`
	Action   Action        `json:"action,omitempty"`
	TTL      time.Duration `json:"ttl,omitempty"`
	Settings *Settings     `json:"settings,omitempty"`
	Counts   *Counts       `json:"counts,omitempty"`

	// Fields for the streams workload, which also uses Target and Counts.
	From      Position     `json:"from,omitempty"`
	Timestamp int64        `json:"timestamp,omitempty"` // Unix milliseconds on the broker's clock
	Stream    *StreamRules `json:"stream,omitempty"`
	Files     [][]string   `json:"files,omitempty"` // indexed by node number minus 1

	Rules     *Rules     `json:"rules,omitempty"`
	Operation *Operation `json:"operation,omitempty"`
	Replicas  []Replica  `json:"replicas,omitempty"`

	Placements map[string]Placement   `json:"placements,omitempty"` // by queue
	Targets    map[string][]Placement `json:"targets,omitempty"`    // by queue
}

// Rules are the guarantees of one queue, or of one reader's view of a stream queue. With the zero value, every confirmed message must
// arrive, and duplicates must have the redelivered flag.
type Rules struct {
	// Ordered queues have one consumer at a time. That consumer gets each publisher's messages in order.
	Ordered bool `json:"ordered,omitempty"`
	// Flow queues have one publisher and one consumer, which both fail over. The consumer acknowledges each message on arrival.
	Flow bool `json:"flow,omitempty"`
	// Deferred queues are not consumed until the final drain.
	Deferred bool `json:"deferred,omitempty"`
	// DeadLetters marks a dead-letter target. Dead-lettering is at-least-once, so duplicates may lack the redelivered flag.
	DeadLetters bool `json:"dead_letters,omitempty"`
	// AtLeastOnce marks a queue whose MQTT publishers may resend messages, so duplicates may lack the redelivered flag.
	AtLeastOnce bool `json:"at_least_once,omitempty"`
	// ExactlyOnce queues never deliver a message twice, not even with the redelivered flag.
	ExactlyOnce bool `json:"exactly_once,omitempty"`
	// NoAck queues have no-ack consumers. They may lose a message, but never deliver one twice.
	NoAck bool `json:"no_ack,omitempty"`
	// SessionOrdered queues deliver each publisher's messages in order, even across connections. Only first deliveries are checked.
	SessionOrdered bool `json:"session_ordered,omitempty"`
	// SingleActive queues have several consumers, of which one is active.
	SingleActive bool `json:"single_active,omitempty"`
	// Delay is the minimum time from a message's publish to its delivery from this queue, because a TTL must expire first.
	Delay time.Duration `json:"delay,omitempty"`
	// Stream is the name of the reader's stream queue. The reader starts at the first offset.
	Stream string `json:"stream,omitempty"`
	// Filtered means that the stream reader uses a filter, and so may skip offsets.
	Filtered bool `json:"filtered,omitempty"`
	// Grouped queues deliver messages with the same key in order, and to one consumer at a time.
	Grouped bool `json:"grouped,omitempty"`
	// Lateness is the maximum delay from a scheduled message's due time to its delivery in a healthy cluster.
	Lateness time.Duration `json:"lateness,omitempty"`
	// RelativeTimes means that messages specify a delay instead of a due time. The delay starts when the broker stores the message.
	RelativeTimes bool `json:"relative_times,omitempty"`
	// Rate is a quota in messages per second. RateNodes is the number of nodes sharing the quota. Burst is the number of extra messages
	// allowed.
	Rate      int `json:"rate,omitempty"`
	RateNodes int `json:"rate_nodes,omitempty"`
	Burst     int `json:"burst,omitempty"`
	// Capacity is the number of messages that a storage quota allows. The publisher may be blocked until the final drain.
	Capacity int `json:"capacity,omitempty"`
	// Probe marks a queue whose publisher must get confirms while the cluster reports that it is healthy.
	Probe bool `json:"probe,omitempty"`
	// Measured marks a queue whose pauses in traffic are reported (see Gaps). Its clients connect to PublisherNode and ConsumerNode.
	Measured      bool `json:"measured,omitempty"`
	PublisherNode int  `json:"publisher_node,omitempty"`
	ConsumerNode  int  `json:"consumer_node,omitempty"`
}

// Replica holds the digest of one queue group replica, taken after it applied the entry at Index.
type Replica struct {
	Node  int    `json:"node"`
	Group uint64 `json:"group"`
	Index uint64 `json:"index"`
	Hash  uint64 `json:"hash,string"`
}
