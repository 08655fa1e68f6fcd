package mqttstate

import (
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Batch is a sequence of commands from one node's process. It also carries their nondeterministic inputs, such as the current time.
type Batch struct {
	Header
	Commands []Command
	Level    uint64 // the cluster level at which the batch is applied; not encoded
}

// Header holds the fields that all commands of a Batch share.
type Header struct {
	Now     time.Time // stored with millisecond precision
	Process Process
	Seed    [16]byte // random seed for new producer IDs
	Limits  Limits   // with defaults applied
}

// Command is one of the command types of this package.
type Command interface {
	apply(*change) (Result, error)
}

// Open connects a client to its session and evicts any connection that owned it. That connection's will message is then published, unless
// the session is resumed and the will has a delay.
//
// An existing session ends if it has expired or CleanStart is set. CleanStart deletes the durable session queue even if there is no session
// record, as is the case after an import from RabbitMQ.
type Open struct {
	Key
	Connection string // unique within the process
	User       string
	CleanStart bool
	IfAbsent   bool // fail with ErrFenced if the session already exists
	Expiry     uint32
	Will       *Will
}

// Update changes a connected session, applying removals before additions. It is idempotent. A failed Update leaves the session unchanged.
// Even if the connection has lost the session (ErrFenced), Update deletes the queue of each shared subscription in Leave that has no
// members, because no later command would clean up that queue.
type Update struct {
	Key
	Generation uint64
	Receive    []Inbound  // QoS 2 messages that the client has published
	Forget     []uint16   // packet IDs for which the client has sent PUBREL
	Release    []Delivery // QoS 2 deliveries for which the client has sent PUBREC
	Pin        []Pinned
	Complete   []Delivery // deliveries whose queue acks are committed, to remove from Session.Released and Session.Pinned
	// CompleteBelow clears the entries that a connection leaves in Session.Released and Session.Pinned if it fails between acknowledging a
	// message and sending Complete. It removes every delivery with a lower Seq or a different Queue. It is ignored if its Queue is 0.
	CompleteBelow Delivery
	Join          []Share // shared subscriptions to join; joining again replaces the options
	Leave         []Share // shared subscriptions to leave; only Name and Filter are used
	DropWill      bool
	HasQueue      bool // sets Session.HasQueue
}

// Close disconnects a session. The session ends if its expiry interval is 0. Unless the command drops the will message, that message
// becomes ready to publish after its delay or at the end of the session, whichever comes first.
type Close struct {
	Key
	Generation uint64
	DropWill   bool
	Expiry     *uint32 // nil leaves it unchanged
}

// Abort undoes an Open whose result did not reach the client. If the connection owns the session, Abort closes the session without
// publishing the will message. The Store submits Abort automatically.
type Abort struct {
	Key
	Connection string
}

// Remove ends a session, whichever connection owns it, and queues its will message for publishing. It deletes the session's durable queue
// even if there is no session record.
type Remove struct{ Key }

// Retain stores a retained message. An empty payload clears the topic.
type Retain struct {
	VHost   string
	Message Message
	// Generation, if nonzero, identifies the publisher's connection to its session (Message.ClientID). If another connection has since
	// taken over the session, Retain fails with ErrFenced, so that a late message from the old one cannot overwrite a newer message.
	Generation uint64
}

// Claim assigns a shared subscription's QoS 2 message to a session. The first claim wins, and later claims return the same Handover. The
// caller publishes the message to the winner's queue with the Handover's stamp. It then acknowledges the message in the shared queue, waits
// for the commit, and submits Unclaim. At cluster level 4 and above, Claim fails with ErrClaimMoved unless the message is already claimed.
type Claim struct {
	Key
	Generation   uint64
	Name, Filter string
	Delivery     Delivery
}

// Unclaim forgets which session a shared subscription's message was assigned to (see Claim). An unknown message is ignored.
type Unclaim struct {
	VHost, Name, Filter string
	Delivery            Delivery
}

// Abandon disconnects all sessions that were connected to a node's process, after that process has exited or was declared dead.
type Abandon struct{ Process Process }

// Expire adds the will messages that are due to the list of wills to publish. It also removes expired sessions and expired retained
// messages. One command handles at most 1024 items.
type Expire struct{}

// WillsPublished removes the given will messages from the list of wills to publish.
type WillsPublished struct{ IDs []uint64 }

// Handover is the result of Claim. It names the session that gets a shared subscription's message.
type Handover struct {
	ClientID string
	Stamp    queue.Stamp
	Ended    bool // the winning session has ended, and its queue was deleted
}

// Result is the result of a command.
type Result struct {
	Session  *Session // set by Open: a copy of the session record
	Resumed  bool     // set by Open if the session existed
	Removed  bool     // set if something was removed by Remove or by a Retain with an empty payload
	Handover Handover // set by Claim
	Kept     bool     // set if RestoreRetained or RestoreSession kept the existing message or session
	Cleared  bool     // set if a limit refused a Retain, and the topic is known to have no message now
}

// Outcome is the result of a command, or its error.
type Outcome struct {
	Result Result
	Err    error
}

// Reason says why a connection lost its session.
type Reason uint8

const (
	// TakenOver means that another connection opened the session.
	TakenOver Reason = iota + 1
	// Removed means that the session was ended by a clean start, by an operator, or by the deletion of its virtual host.
	Removed
	// Abandoned means that the cluster declared the connection's node dead.
	Abandoned
)

// Eviction reports that a connection no longer owns its session.
type Eviction struct {
	Key
	Process    Process
	Connection string
	Reason     Reason
}

// QueueRef names a queue.
type QueueRef struct{ VHost, Name string }

// Effects lists the actions that the caller of Apply must perform.
type Effects struct {
	Evictions []Eviction
	Delete    []QueueRef // queues to delete while applying the same log entry; exclusive queues must be skipped
}
