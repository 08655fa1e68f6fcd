// Package restoring describes the loading of a backup into a queue: the history of the loaded messages, and the progress record that makes
// each step safe to repeat.
//
// Both are part of the replicated state machine in package queue, so a change to their rules or encoding requires a new cluster level.
// Package queue exports Span and Progress, so what only the state machine needs belongs on Record. The package takes no locks.
package restoring

import (
	"encoding/binary"

	"github.com/warrenmq/warren/internal/varint"
)

// Progress tracks the loading of a backup into a queue. It is zero if the queue was never restored.
type Progress struct {
	Backup   uint64
	Messages uint64 // number of messages loaded; each RestoreDeduplication counts as one message. For a copy, the source's next offset
	Complete bool
	Numbered bool // sequence numbers are preserved: see queue.Restore.Next

	// These fields need level 4.
	Copied         uint64 // number of messages that a copy has stored
	DroppedOffsets uint64 // number of times that a consumer's offset was not stored, because the stream had MaxStoredOffsets
}

// Record is the Progress of a queue and what only the state machine needs to know of it.
type Record struct {
	Progress
	Delivered uint64 // sequence number of the last restored message that may have been delivered before the backup
	CopiedAt  int64  // when a copy last stored messages, in Unix nanoseconds
	Copying   bool   // a copy has begun and is not finished; needs level 5
}

// InProgress reports whether a restore has started and is not complete. The receiver may be nil.
func (p *Record) InProgress() bool { return p != nil && p.Backup != 0 && !p.Complete }

// RejectsPublishes reports whether a restore that preserves sequence numbers is in progress. The receiver may be nil.
func (p *Record) RejectsPublishes() bool { return p != nil && p.Numbered && !p.Complete }

// IsAppend reports whether the backup has the unreplicated messages of a fenced cluster. See appendTag in broker/restore.
func (p *Record) IsAppend() bool { return p != nil && p.Backup>>48 == 0xa99e && !p.Numbered }

// NoteLoss makes an append start over, because the fenced cluster may have the last copy of a lost message. The receiver may be nil.
func (p *Record) NoteLoss(seventhLevel bool) {
	if seventhLevel && p.IsAppend() && p.Copied == 0 {
		p.Messages = 0
	}
}

// Start begins the restore of another backup. It keeps Delivered, because the queue may still hold messages of the previous one.
func (p *Record) Start(backup uint64, numbered bool) {
	p.Progress, p.CopiedAt, p.Copying = Progress{Backup: backup, Numbered: numbered}, 0, false
}

// Expects reports whether the step at the given position of a backup is the next one to load.
func (p *Record) Expects(backup, from uint64) bool {
	return p.Backup == backup && from == p.Messages && !p.Complete
}

// HasStep reports whether a step that counts as one message is already loaded.
func (p *Record) HasStep(backup, from uint64) bool { return p.Backup == backup && from < p.Messages }

// HasMessages reports whether a step with n messages of the current backup is already loaded. At the end of the loaded messages, an empty
// step or a last step is not a repetition unless the restore is complete.
func (p *Record) HasMessages(from, n uint64, last bool) bool {
	return from <= p.Messages && n <= p.Messages-from && (p.Complete || (n > 0 && !last) || from+n < p.Messages)
}

// Append encodes the record for a snapshot. It appends nothing if the receiver is nil.
//
//	backup u64, messages uv, flags u8 (1: complete, 2: copying), flags u8 (1: numbered, 2: counts), delivered uv,
//	[if counts: copied uv, dropped offsets uv, copied at zigzag uv]
func (p *Record) Append(dst []byte) []byte {
	if p == nil {
		return dst
	}
	dst = binary.AppendUvarint(binary.LittleEndian.AppendUint64(dst, p.Backup), p.Messages)
	counts := p.Copied > 0 || p.DroppedOffsets > 0
	dst = binary.AppendUvarint(AppendFlags(AppendFlags(dst, p.Complete, p.Copying), p.Numbered, counts), p.Delivered)
	if counts {
		dst = binary.AppendVarint(binary.AppendUvarint(binary.AppendUvarint(dst, p.Copied), p.DroppedOffsets), p.CopiedAt)
	}
	return dst
}

// ReadRecord decodes the output of Append.
func ReadRecord(r *varint.Reader) *Record {
	p := &Record{Progress: Progress{Backup: r.Uint64(), Messages: r.Uvarint()}}
	p.Complete, p.Copying = ReadFlags(r)
	numbered, counts := ReadFlags(r)
	p.Numbered, p.Delivered = numbered, r.Uvarint()
	if counts {
		p.Copied, p.DroppedOffsets, p.CopiedAt = r.Uvarint(), r.Uvarint(), r.Varint()
	}
	if p.Backup == 0 || (counts && p.Copied == 0 && p.DroppedOffsets == 0) {
		r.Fail()
	}
	return p
}
