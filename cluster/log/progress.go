package log

import (
	"sync/atomic"

	"github.com/warrenmq/warren/cluster/log/internal/watchdog"
	"github.com/warrenmq/warren/cluster/log/stall"
)

// activity tracks the disk operations that callers wait for. Compaction and scrubbing are excluded, because no caller waits for them.
type activity struct {
	writer, preallocator watchdog.Pulse
	awaitsSegment        atomic.Bool // whether the writer is waiting for the preallocator
	reads                stall.Tracker
}

// WriteProgress returns a counter that changes as disk writes complete, and whether one is pending. It is used to detect disk stalls.
func (l *Log) WriteProgress() (completed uint64, pending bool) {
	completed, pending = l.activity.writer.Progress()
	if l.activity.awaitsSegment.Load() {
		n, busy := l.activity.preallocator.Progress()
		return completed + n, busy
	}
	return completed, pending
}

// ReadProgress returns a counter that changes as disk reads complete, and whether one is pending. It is used to detect disk stalls.
func (l *Log) ReadProgress() (completed uint64, pending bool) { return l.activity.reads.Progress() }
