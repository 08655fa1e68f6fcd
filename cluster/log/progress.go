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

// WriteProgress reports the progress of appends. See stall.Source.Progress.
func (l *Log) WriteProgress() (completed uint64, pending bool) {
	completed, pending = l.activity.writer.Progress()
	if l.activity.awaitsSegment.Load() {
		n, busy := l.activity.preallocator.Progress()
		return completed + n, busy
	}
	return completed, pending
}

// ReadProgress reports the progress of entry reads from disk. See stall.Source.Progress.
func (l *Log) ReadProgress() (completed uint64, pending bool) { return l.activity.reads.Progress() }
