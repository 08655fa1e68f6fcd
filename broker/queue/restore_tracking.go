package queue

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/tracking"
)

// RestoreTracking loads stored offsets and publishing IDs from a backup. Like RestoreDeduplication, it continues a Restore, counts as one
// message in RestoreProgress, and must be sent after the backup's messages. It changes no name that the stream already has.
// Answer.Refused lists the indexes of the offsets that did not fit, and RestoreProgress counts them.
type RestoreTracking struct {
	Queue        ID
	Backup, From uint64
	Offsets      []NamedValue
	Publishers   []NamedValue // least recently used first
}

func (RestoreTracking) command() {}

// Level returns the lowest level that supports the command.
func (RestoreTracking) Level() uint64 { return level.Fourth }

func (c RestoreTracking) stream() ID { return c.Queue }

// SealTracking returns a batch that restores stored offsets and publishing IDs. Call Seal first for any added messages.
func (b *RestoreBuilder) SealTracking(offsets, publishers []NamedValue) []byte {
	c := RestoreTracking{Queue: b.command.Queue, Backup: b.command.Backup, From: b.command.From, Offsets: offsets, Publishers: publishers}
	b.command.From++
	return EncodeCommands(c)
}

func (c RestoreTracking) applyToStream(q *Queue, _ moment) Answer {
	p := q.RestoreProgress()
	switch {
	case q.sealed:
		return Answer{Status: NoQueue}
	case p.Backup == c.Backup && c.From < p.Messages:
		return Answer{Status: Repeated}
	case p.Backup != c.Backup || c.From > p.Messages || p.Complete:
		return Answer{Status: Gap}
	}
	p.Messages++
	q.restored = &p
	answer := Answer{Status: Applied}
	for i, offset := range c.Offsets {
		if _, known := q.Offset(offset.Name); known {
			continue
		}
		stored := q.needStream().offsets.Store(offset)
		if !stored {
			answer.Refused = append(answer.Refused, uint32(i))
			p.DroppedOffsets++
		}
	}
	for _, publisher := range c.Publishers {
		if _, known := q.Sequence(publisher.Name); !known {
			q.importSequence(publisher)
		}
	}
	return answer
}

func (c RestoreTracking) appendTo(dst []byte) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint64(le.AppendUint64(appendTag(dst, tagRestoreTracking, c.Queue), c.Backup), c.From)
	return tracking.AppendValues(tracking.AppendValues(dst, c.Offsets), c.Publishers)
}

func (r *reader) restoreTracking(q ID) RestoreTracking {
	c := RestoreTracking{Queue: q, Backup: r.Uint64(), From: r.Uint64()}
	c.Offsets, c.Publishers = tracking.ReadValues(&r.Reader), tracking.ReadValues(&r.Reader)
	valid := c.Backup != 0
	for _, publisher := range c.Publishers {
		valid = valid && tracking.ValidName(publisher.Name)
	}
	if !valid {
		r.Fail()
	}
	return c
}
