package restore

import (
	"context"
	"fmt"
	"math"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

// All backups of a fenced cluster's unreplicated messages have the same ID, and a resumed append skips as many messages as the queue has
// loaded. The fenced cluster can drop a corrupt message in between, which would shift the others. The ID that a queue records for an
// append therefore also depends on the number of messages. It ignores the deduplication records after them, which an upgrade can add:
//
//	16 bits  appendTag
//	16 bits  of the backup's ID, which depend only on the fencing
//	32 bits  of the backup's ID, plus the number of messages
const appendTag = 0xa99e // the queue's state machine knows it too

func appendID(backup, messages uint64) uint64 {
	return appendTag<<48 | backup&(math.MaxUint16<<32) | (backup+messages)&math.MaxUint32
}

func isAppend(id uint64) bool { return id>>48 == appendTag }

// recordedID returns the ID under which a queue loads a backup. Nodes below level 6 record the backup's own ID for an append too.
func (s *Service) recordedID(backup uint64, want Queue, have leader.RestoreStatus) uint64 {
	if !want.Append || have.Backup == backup || s.requireLevel(level.Sixth) != nil {
		return backup
	}
	return appendID(backup, want.Messages)
}

// status is like statusOf, but also knows the IDs of appends.
func (s *Service) status(have leader.RestoreStatus, backup uint64, want Queue) Status {
	id, earlier := s.recordedID(backup, want, have), (have.Backup-backup)&math.MaxUint32 // the messages of the recorded attempt
	switch {
	case id == backup || !isAppend(have.Backup) || (have.Backup == id && !have.Complete):
		return statusOf(have, id, want)
	case have.Complete && have.Backup == appendID(backup, earlier) && have.Loaded >= earlier && earlier >= want.Messages:
		return Status{State: Complete, Loaded: want.Messages} // the backup can only have lost messages since
	case have.Loaded > 0 && (!have.Complete || have.Backup>>32 == id>>32):
		return Status{State: Empty, Reason: fmt.Sprintf("has %d message(s) from an attempt that cannot be resumed, because the "+
			"unreplicated messages have changed since; they can be appended twice", have.Loaded)}
	}
	return Status{State: Empty}
}

// beginAppend begins or resumes an append. It replaces an unfinished one that has other messages.
func (s *Service) beginAppend(ctx context.Context, target queue.ID, backup uint64, want Queue) (Status, error) {
	have, err := s.progress(ctx, target)
	status, id := s.status(have, backup, want), s.recordedID(backup, want, have)
	if err != nil || status.State == Complete || status.State == Partial {
		return status, err
	}
	var steps []queue.Restore
	if status.State == Empty && isAppend(have.Backup) {
		// A queue accepts another backup only after a last step. If this is interrupted, the ID shows that messages are missing.
		if !have.Complete {
			steps = append(steps, queue.Restore{Queue: target, Backup: have.Backup, From: have.Loaded, Last: true})
		}
		if have.Backup == id { // this append was ended like that, and the queue must forget its ID to begin it again
			steps = append(steps, queue.Restore{Queue: target, Backup: id ^ 1, Last: true})
		}
	}
	last := want.Records() == 0
	for _, step := range append(steps, queue.Restore{Queue: target, Backup: id, Last: last}) {
		if err := s.begin(ctx, step); err != nil {
			return Status{}, err
		}
	}
	if last {
		return Status{State: Complete}, nil
	}
	return Status{State: Partial}, nil
}

var errNoAppend = fmt.Errorf("%w: a backup of unreplicated messages cannot have checkpoints, stored offsets, producer stamps "+
	"or unfinished MQTT handshakes", ErrInvalid)

// canAppend reports whether a record may be part of an append. The others could make the cluster's clients skip or drop messages.
func canAppend(record backup.Record) bool {
	switch record := record.(type) {
	case *backup.Checkpoint, *backup.Stamps:
		return false
	case *backup.Tracking:
		return len(record.Offsets) == 0
	case *backup.Session:
		return record.Exchanges == nil
	}
	return true
}
