// Package queuelog has the complete interface of the log that a leader.Engine serves. Package optional explains why it exists.
package queuelog

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// ErrNoSegments is the result of AppendTime for a log that has no segment files.
var ErrNoSegments = errors.New("the log has no segment files")

// Basic equals leader.Log, which documents the methods.
type Basic interface {
	Propose(batch []byte, done func([]queue.Result, error))
	Message(ref queue.Ref) (m queue.Message, fromDisk bool, err error)
	Encoded(ref queue.Ref) ([]byte, error)
	Locked(f func(*queue.State))
	Leased() bool
	Latency() time.Duration
}

// Log is the complete form of leader.Log.
type Log interface {
	Basic

	// AppendTime reads the append time of a message from its segment file.
	AppendTime(ref queue.Ref) (time.Time, error)
	// CommitIndex returns the commit index, or 0 if the given term has ended or the log is not replicated.
	CommitIndex(term uint64) uint64
	// AwaitDecisionPause blocks while a backup keeps transactions that span several logs from committing.
	AwaitDecisionPause(ctx context.Context) error
	// HasRoom reports whether the log's memory limit, if it has one, lets a transaction add a batch of this size now.
	HasRoom(bytes int) bool
	// SpilledThrough returns the index of the last entry that an in-memory log has moved to disk, or 0.
	SpilledThrough() uint64
}
