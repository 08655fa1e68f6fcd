package queue

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/restoring"
)

// MarkCopy begins or finishes a run of StreamCopy steps; see Queue.Copying. It is safe to repeat, and a finished copy may begin again.
//
// Beginning changes nothing if the copy cannot keep the source's offsets, and is Stale during the restore of a backup.
type MarkCopy struct {
	Queue ID
	Copy  uint64 // the ID of the copy that begins, as in Restore.Backup; 0 finishes any copy
}

func (MarkCopy) command() {}

// Level returns the lowest level that supports the command.
func (MarkCopy) Level() uint64 { return level.Fifth }

func (c MarkCopy) stream() ID { return c.Queue }

func (c MarkCopy) appendTo(dst []byte) []byte {
	return binary.LittleEndian.AppendUint64(appendTag(dst, tagMarkCopy, c.Queue), c.Copy)
}

func (c MarkCopy) applyToStream(q *Queue, _ moment) Result {
	p, begin := q.restoreRecord(), c.Copy != 0
	switch {
	case q.sealed || q.unconfigured():
		return Result{Status: NoQueue}
	case begin && p.InProgress():
		return Result{Status: Stale}
	case begin && p.Backup != c.Copy:
		p = newCopyRecord(c.Copy)
	}
	if p.Copying == begin || (begin && !q.keepsSourceOffsets(&p)) {
		return Result{Status: Repeated}
	}
	p.Copying = begin
	q.restored = &p
	return Result{Status: Applied}
}

func newCopyRecord(id uint64) restoring.Record {
	return restoring.Record{Progress: RestoreProgress{Backup: id, Complete: true, Numbered: true}}
}

// keepsSourceOffsets reports whether the next step of the copy p would store the source's offsets and tracking data.
func (q *Queue) keepsSourceOffsets(p *restoring.Record) bool {
	return p.Numbered && q.next == p.Messages+1
}

// Copying reports whether an unfinished copy may still change the stream's end, stored offsets and publishing IDs. A message from
// elsewhere ends this state: later steps bring no offsets or IDs, so clients would have nothing to wait for.
func (q *Queue) Copying() bool {
	return q.restored != nil && q.restored.Copying && q.keepsSourceOffsets(q.restored)
}
