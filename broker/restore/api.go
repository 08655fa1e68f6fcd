// Package restore loads the queues and the MQTT state of a backup into a cluster. It is a node's part of a restore,
// behind the routes under /api/warren/restore. Package cmd/restore decides what to restore, and calls these routes.
//
// A node keeps no state between requests. Each queue records which backup it is loading and how many messages it has,
// so every operation can be repeated through any node.
package restore

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/warrenmq/warren/broker/backup"
)

// IDOf returns the number under which queues record a backup. It is never 0.
func IDOf(h *backup.Header) uint64 { return max(binary.BigEndian.Uint64(h.ID[:]), 1) }

// Name identifies a queue or an exchange.
type Name struct {
	VHost    string `json:"vhost"`
	Name     string `json:"name"`
	Exchange bool   `json:"exchange,omitempty"` // the name refers to an exchange that stores messages in a hidden queue
}

// NameOf returns the name of a backup's queue.
func NameOf(q *backup.Queue) Name { return Name{q.VHost, q.Name, q.Kind.Hidden()} }

func (n Name) String() string {
	if n.Exchange {
		return fmt.Sprintf("exchange %q in virtual host %q", n.Name, n.VHost)
	}
	return fmt.Sprintf("queue %q in virtual host %q", n.Name, n.VHost)
}

// Queue describes a queue of a backup.
type Queue struct {
	Name
	Messages uint64 `json:"messages,omitempty"`
	NextSeq  uint64 `json:"next_seq,omitempty"` // set only for a stream
	Paused   bool   `json:"paused,omitempty"`

	// The following fields are accepted only by nodes that set Report.Format.
	SessionNextSeq       uint64 `json:"session_next_seq,omitempty"` // set only for an MQTT session's queue
	DeduplicationRecords uint64 `json:"deduplication_records,omitempty"`
}

// Records returns the number of records that follow the queue's header record in the backup.
func (q Queue) Records() uint64 { return q.Messages + q.DeduplicationRecords }

// QueueOf describes a section of a backup.
func QueueOf(q *backup.Queue) Queue {
	described := Queue{Name: NameOf(q), Messages: q.Messages(), Paused: q.Paused, DeduplicationRecords: q.DeduplicationRecords}
	if q.Kind == backup.KindStream {
		described.NextSeq = q.NextSeq
	} else if q.Kind == backup.KindQueue && isSessionQueue(q.Name) {
		described.SessionNextSeq = q.NextSeq
	}
	return described
}

// MaxQueues is the highest number of queues in a Request.
const MaxQueues = 500

// Request is the argument of Check, Delete and Begin.
type Request struct {
	Backup uint64  `json:"backup,string"` // see IDOf
	Level  uint64  `json:"level"`         // the source cluster's level
	Queues []Queue `json:"queues"`
}

// State describes how a queue in the cluster relates to its counterpart in the backup.
type State string

// The states of a queue.
const (
	Missing  State = "missing"
	Empty    State = "empty"
	Occupied State = "occupied" // the queue has other messages, used offsets, another type or another unfinished restore
	Partial  State = "partial"  // the restore has begun
	Complete State = "complete"
	Failed   State = "failed"
)

// Status is the state of one queue.
type Status struct {
	Name
	State  State  `json:"state"`
	Loaded uint64 `json:"loaded"` // messages loaded from the backup so far, including by earlier attempts
	// Reason explains the state Occupied or Failed. With Complete, it is a warning.
	Reason string `json:"reason,omitempty"`
}

// Report is the result of an operation.
type Report struct {
	Queues []Status `json:"queues"`

	// The default user and virtual host of a new cluster. Set only by Check.
	DefaultUser  string `json:"default_user,omitempty"`
	DefaultVHost string `json:"default_vhost,omitempty"`
	// MaxImportBytes, in the response to a check, is the largest definitions file that the caller may import.
	MaxImportBytes int64 `json:"max_import_bytes,omitempty"`
	// Limits, in the response to a check, has the cluster-wide limits that this node is configured with. The keys
	// are "vhosts", "exchanges" and "queues".
	Limits map[string]Limit `json:"limits,omitempty"`
	// Format, in the response to a check, is the newest backup format that the node reads. 0 means 1.
	Format uint32 `json:"format,omitempty"`

	// Counts of MQTT retained messages, MQTT sessions and link checkpoints. Set only by Load.
	Retained    Counts `json:"retained,omitzero"`
	Sessions    Counts `json:"sessions,omitzero"`
	Checkpoints Counts `json:"checkpoints,omitzero"`
}

// Limit holds the maximum and the current number of objects of one kind.
type Limit struct {
	Max  uint64 `json:"max"`
	Used uint64 `json:"used"`
}

// Counts are the outcomes for one type of record.
type Counts struct {
	Restored uint64 `json:"restored"`
	Kept     uint64 `json:"kept"` // the cluster already has a different record, which was kept
	Failed   uint64 `json:"failed"`
	Reason   string `json:"reason,omitempty"` // describes the first failure
}

func (c *Counts) fail(err error) {
	c.Failed++
	c.Reason = cmp.Or(c.Reason, err.Error())
}
