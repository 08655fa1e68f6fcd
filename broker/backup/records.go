// Package backup reads, writes and verifies backup files. docs/reference/backup-format.md specifies the format.
//
// A file is a header, a sequence of records and a trailer, split into checksummed blocks. The Reader verifies each
// block before returning any of its data. A backup is known to be complete only once it has been read to the end.
//
// The package knows nothing about clusters, and uses no clock, goroutine or file. Its memory use depends on the
// largest record, not on the size of the backup.
package backup

import (
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
)

// The format versions. Reader reads all of them.
const (
	// Version is the first format, which NewWriter writes.
	Version = 1
	// Version2 adds deduplication state, in-flight MQTT packet exchanges, shovel and federation checkpoints, and the state of the
	// stream protocol.
	Version2 = 2
)

// VersionFor returns the newest backup format version that every node of a cluster at clusterLevel can restore.
func VersionFor(clusterLevel uint64) uint32 {
	if clusterLevel < level.Fourth {
		return Version
	}
	return Version2
}

// ContentType is the media type of a backup in the HTTP API.
const ContentType = "application/vnd.warren.backup"

// Header describes a backup and holds its definitions.
type Header struct {
	ID            [16]byte // random; it identifies the backup
	Created       time.Time
	Cluster       string // name of the source cluster
	WarrenVersion string // version of the node that wrote the backup
	Level         uint64 // cluster level (version) of the source; restoring may require a cluster with at least this level
	VHost         string // if set, the backup has the messages of only this virtual host
	Queue         string // if set, the backup has the messages of only this queue
	// EstimatedMessages and EstimatedBytes predict Totals.Messages and Totals.BodyBytes, for progress reports.
	EstimatedMessages, EstimatedBytes uint64
	// Definitions is a definitions file in the format of GET /api/definitions.
	Definitions []byte
}

// Record is a *Queue, *Message, *Retained, *Session, *Omitted, *Window, *Stamps, *Tracking or *Checkpoint.
type Record interface {
	recordType() recordType
	code(*coder)
}

// Kind is the type of a queue. It determines how the queue's messages are restored.
type Kind uint8

// The kinds of queues.
const (
	KindQueue   Kind = iota + 1 // a classic or quorum queue
	KindStream                  // a stream
	KindDelayed                 // the hidden queue of an x-delayed-message exchange
	KindHistory                 // the hidden queue of an x-recent-history exchange
)

func (k Kind) String() string {
	if k < KindQueue || k > KindHistory {
		return fmt.Sprintf("Kind(%d)", uint8(k))
	}
	return [...]string{"queue", "stream", "delayed", "history"}[k-KindQueue]
}

// Hidden reports whether queues of this kind are internal queues in which an exchange stores messages.
func (k Kind) Hidden() bool { return k == KindDelayed || k == KindHistory }

// Queue starts the section of one queue. The queue's messages follow directly, ordered by state: Queued, then Scheduled, then DeadLettered.
// An empty queue has a section too.
type Queue struct {
	VHost    string
	Name     string // for a hidden queue, the name of its exchange
	Kind     Kind
	Paused   bool
	Captured time.Time
	// NextSeq is the sequence number of the next message, at least 1. A stream's next offset is NextSeq - 1.
	NextSeq uint64
	// The exact numbers of messages that follow, by State. A sub-batch is one record, and counts once for each message in it.
	Queued, Scheduled, DeadLettered uint64
	// DeduplicationRecords is the number of Window, Stamps and Tracking records that follow the messages. It needs Version2.
	DeduplicationRecords uint64
}

// Messages returns the number of messages in the section.
func (q *Queue) Messages() uint64 { return q.Queued + q.Scheduled + q.DeadLettered }

func (q *Queue) String() string {
	if q.Kind.Hidden() {
		return fmt.Sprintf("exchange %q in virtual host %q", q.Name, q.VHost)
	}
	return fmt.Sprintf("%v %q in virtual host %q", q.Kind, q.Name, q.VHost)
}

// State says whether a message is queued, scheduled or dead-lettered.
type State uint8

// The states of a message.
const (
	Queued       State = iota + 1 // ready or unacknowledged
	Scheduled                     // not due yet
	DeadLettered                  // waiting for its dead-letter targets to confirm it, or for a delayed exchange to forward it
)

// Message is a message of the preceding Queue.
type Message struct {
	// The embedded Message is stored without its Stamp, DuplicateCheck, Moves and Passed fields.
	queue.Message

	State State
	// Seq is the sequence number of a Queued message, and 0 in other states. It ascends within a queue and may have
	// gaps. A stream's offset is Seq - 1. A sub-batch also takes the numbers that follow; see queue.Message.Ordinals.
	Seq uint64
	// Enqueued is the start of the message's TTL. In a stream, it is the message's timestamp. It is zero for a Scheduled message.
	Enqueued  time.Time
	Returned  uint32 // number of times the message was requeued
	Failed    uint32 // number of requeues counted toward the delivery limit
	Delivered bool   // the message may have been delivered, so its next delivery must be flagged as redelivered

	// Due is the due time of a Scheduled message in Unix milliseconds. Use it instead of the due time in Extensions, which is stale if the
	// message was rescheduled.
	Due int64

	// Reason and DeadLetteredAt are set for a DeadLettered message. The message's x-death header does not include them yet.
	Reason         queue.Reason
	DeadLetteredAt time.Time
}

// Retained is an MQTT retained message.
type Retained struct {
	VHost string
	mqttstate.Retained
}

// Session is a persistent MQTT session. Its queue is named mqttstate.QueueName(ClientID). The session's subscriptions are stored as the
// queue's bindings, and its messages are stored in the queue's section.
type Session struct {
	VHost, ClientID string
	User            string
	Expiry          uint32    // Session Expiry Interval in seconds
	Disconnected    time.Time // zero if the client was connected
	HasQueue        bool
	Shares          []mqttstate.Share
	// Exchanges holds unfinished MQTT QoS handshakes, not AMQP exchanges. It needs Version2. Deliveries are stored without a queue ID.
	Exchanges *mqttstate.Exchanges
}

// Omitted names a queue whose messages are not in the backup.
type Omitted struct {
	VHost, Name string
	Reason      string
}

// Totals counts the records of a backup. The file's trailer stores these counts.
type Totals struct {
	Queues, Messages, BodyBytes uint64
	Retained, Sessions, Omitted uint64
	Checkpoints                 uint64
}

// failure is the final record of an aborted backup.
type failure struct{ reason string }

type recordType uint8

const (
	typeHeader recordType = iota + 1
	typeQueue
	typeMessage
	typeRetained
	typeSession
	typeOmitted
	typeTrailer
	typeFailure
	typeWindow
	typeStamps
	typeCheckpoint
	typeTracking
)

func (*Header) recordType() recordType   { return typeHeader }
func (*Queue) recordType() recordType    { return typeQueue }
func (*Message) recordType() recordType  { return typeMessage }
func (*Retained) recordType() recordType { return typeRetained }
func (*Session) recordType() recordType  { return typeSession }
func (*Omitted) recordType() recordType  { return typeOmitted }
func (*Totals) recordType() recordType   { return typeTrailer }
func (*failure) recordType() recordType  { return typeFailure }
