// Package restore loads a backup's queues and MQTT state into a cluster. It implements the server side of the /api/warren/restore routes.
// The client side, package cmd/restore, decides what to restore.
//
// A node keeps no state between requests. Each queue records the backup's ID and the number of messages loaded, so any operation can be
// retried on any node.
package restore

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/warrenmq/warren/broker/backup"
)

// IDOf returns the numeric ID that queues use for a backup. The ID is never 0.
func IDOf(h *backup.Header) uint64 { return max(binary.BigEndian.Uint64(h.ID[:]), 1) }

// Name identifies a queue or an exchange.
type Name struct {
	VHost    string `json:"vhost"`
	Name     string `json:"name"`
	Exchange bool   `json:"exchange,omitempty"` // set if the name refers to an exchange with a hidden queue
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

	// Send the following fields only to a node whose Report.Format is nonzero. Older nodes do not accept them.
	SessionNextSeq       uint64 `json:"session_next_seq,omitempty"` // set only for an MQTT session's queue
	DeduplicationRecords uint64 `json:"deduplication_records,omitempty"`

	// Append adds the messages to a queue that may be in use, with new sequence numbers. It needs cluster level 5.
	Append bool `json:"append,omitempty"`
}

// Records returns the number of records that follow the queue's header record in the backup.
func (q Queue) Records() uint64 { return q.Messages + q.DeduplicationRecords }

// QueueOf converts a queue's header record in a backup to the description used in a restore Request.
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

// State is the result of comparing a queue in the cluster with the same queue in the backup.
type State string

// The states of a queue.
const (
	Missing  State = "missing"
	Empty    State = "empty"
	Occupied State = "occupied" // the queue conflicts with the backup: it has other messages, used offsets, another type or another unfinished restore
	Partial  State = "partial"  // the restore has begun
	Complete State = "complete"
	Failed   State = "failed"
)

// Status is the state of one queue.
type Status struct {
	Name
	State  State  `json:"state"`
	Loaded uint64 `json:"loaded"` // number of messages loaded from the backup, across all attempts
	// Reason explains why State is Occupied or Failed. If State is Complete or Empty, Reason is a warning.
	Reason string `json:"reason,omitempty"`
	// Used is set for an Empty queue that may still have deduplication IDs. Version 0.5.0 never sets it.
	Used bool `json:"used,omitempty"`
	// Copy is set for a stream that Service.Copy has loaded. State is then Complete.
	Copy *CopyProgress `json:"copy,omitempty"`
}

// CopyProgress describes a stream that is being copied from another broker.
type CopyProgress struct {
	NextOffset     uint64 `json:"next_offset"` // the source's offset at which the next step must begin
	Messages       uint64 `json:"messages"`
	Renumbered     bool   `json:"renumbered"` // the stream has messages from elsewhere; see queue.StreamCopy
	DroppedOffsets uint64 `json:"dropped_offsets"`
}

// Report is the result of an operation.
type Report struct {
	Queues []Status `json:"queues"`

	// The default user and virtual host of a new cluster. Set only by Check.
	DefaultUser  string `json:"default_user,omitempty"`
	DefaultVHost string `json:"default_vhost,omitempty"`
	// MaxImportBytes is the size limit for the caller's definitions import. It is set only in the response to a check.
	MaxImportBytes int64 `json:"max_import_bytes,omitempty"`
	// Limits holds the cluster-wide limits configured on this node, under the keys "vhosts", "exchanges" and "queues". It is set only in
	// the response to a check.
	Limits map[string]Limit `json:"limits,omitempty"`
	// Format is the newest backup format supported by the node. Zero means format 1. It is set only in the response to a check.
	Format uint32 `json:"format,omitempty"`

	// Counts of MQTT retained messages, MQTT sessions, and shovel and federation checkpoints. Set only by Load.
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
	Kept     uint64 `json:"kept"` // number of records skipped because the cluster already has a different record
	Failed   uint64 `json:"failed"`
	Reason   string `json:"reason,omitempty"` // describes the first failure
}

func (c *Counts) fail(err error) {
	c.Failed++
	c.Reason = cmp.Or(c.Reason, err.Error())
}
