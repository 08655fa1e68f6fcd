package queue

import (
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/archive"
)

// LocalLimits are the settings that move a stream's segments to the object store. Apply does not read them. They require level 5.
type LocalLimits struct {
	MaxAge   Limit // milliseconds since a segment's newest message
	MaxBytes Limit // size of the messages that are not offloaded, as in Queue.Bytes
}

// Set reports whether the stream is tiered.
func (l LocalLimits) Set() bool { return l.MaxAge.Set || l.MaxBytes.Set }

// OffloadSegment records that the object store has a verified copy of a segment's file. Only this command lets replicas delete their
// copies. Result.Status is Applied, Repeated if the segment is already offloaded, or Stale if the stream does not list it.
type OffloadSegment struct {
	Queue    ID
	Number   uint64
	Checksum uint64 // of the file that was verified
	Uploader string // see Segment.Uploader
}

// RecallSegment records that a segment's object is missing or corrupt. The segment then needs a file on each replica again, so it is
// repaired, reported and given up like any other. Result.Status is Applied, Repeated if the segment is not offloaded, or Stale if the
// stream does not list it.
type RecallSegment struct {
	Queue  ID
	Number uint64
}

func (OffloadSegment) command() {}
func (RecallSegment) command()  {}

// Level returns the lowest level that supports the command.
func (OffloadSegment) Level() uint64 { return level.Fifth }

// Level returns the lowest level that supports the command.
func (RecallSegment) Level() uint64 { return level.Fifth }

func (c OffloadSegment) stream() ID { return c.Queue }
func (c RecallSegment) stream() ID  { return c.Queue }

func (c OffloadSegment) appendTo(dst []byte) []byte {
	return appendText(appendU64s(appendTag(dst, tagOffloadSegment, c.Queue), c.Number, c.Checksum), c.Uploader)
}

func (c RecallSegment) appendTo(dst []byte) []byte {
	return appendU64s(appendTag(dst, tagRecallSegment, c.Queue), c.Number)
}

func (r *reader) offloadSegment(q ID) OffloadSegment {
	return OffloadSegment{Queue: q, Number: r.Uint64(), Checksum: r.Uint64(), Uploader: string(r.Take(uint64(r.Uint32())))}
}

func (c OffloadSegment) applyToStream(q *Queue, m moment) Result {
	switch f := m.segments.Committed(c.Number); {
	case f == nil || f.Queue != q.id || f.Checksum != c.Checksum || !archive.ValidUploader(c.Uploader):
		return Result{Status: Stale}
	case f.Offloaded:
		return Result{Status: Repeated}
	}
	m.segments.Offload(c.Number, c.Uploader)
	return Result{Status: Applied}
}

func (c RecallSegment) applyToStream(q *Queue, m moment) Result {
	switch f := m.segments.Committed(c.Number); {
	case f == nil || f.Queue != q.id:
		return Result{Status: Stale}
	case !f.Offloaded:
		return Result{Status: Repeated}
	}
	m.segments.Recall(c.Number)
	return Result{Status: Applied}
}

// Offloaded returns the number of the stream's offloaded segments, and the size of their messages, which is part of Bytes.
func (q *Queue) Offloaded() (segments int, bytes uint64) {
	return q.streamOrEmpty().archive.Offloaded()
}
