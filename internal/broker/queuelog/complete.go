package queuelog

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/optional"
)

// Complete gives a leader.Log the methods that it lacks.
func Complete(l Basic) Log {
	if complete, ok := l.(Log); ok {
		return complete
	}
	var none logDefaults
	return &adaptedLog{
		l, optional.Or[segmentLog](l, none), optional.Or[replicatedLog](l, none), optional.Or[pausingLog](l, none),
		optional.Or[boundedLog](l, none), optional.Or[spillingLog](l, none),
	}
}

type (
	segmentLog interface {
		AppendTime(queue.Ref) (time.Time, error)
	}
	replicatedLog interface{ CommitIndex(uint64) uint64 }
	pausingLog    interface{ AwaitDecisionPause(context.Context) error }
	boundedLog    interface{ HasRoom(int) bool }
	spillingLog   interface{ SpilledThrough() uint64 }
)

type adaptedLog struct {
	Basic
	segmentLog
	replicatedLog
	pausingLog
	boundedLog
	spillingLog
}

type logDefaults struct{}

func (logDefaults) AppendTime(queue.Ref) (time.Time, error) {
	return time.Time{}, ErrNoSegments
}
func (logDefaults) CommitIndex(uint64) uint64                { return 0 }
func (logDefaults) AwaitDecisionPause(context.Context) error { return nil }
func (logDefaults) HasRoom(int) bool                         { return true }
func (logDefaults) SpilledThrough() uint64                   { return 0 }
