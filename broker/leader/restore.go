package leader

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/leader/internal/schedule"
	"github.com/warrenmq/warren/broker/queue"
)

// RestorePatience is how long the due messages of a partly restored queue wait for the restore to make progress.
const RestorePatience = schedule.RestorePatience

// RestoreStatus describes a queue's contents and restore progress. A restore checks it before loading messages into the queue.
type RestoreStatus struct {
	Backup   uint64 // the backup ID of the queue's latest restore, or 0
	Loaded   uint64 // messages loaded from that backup
	Complete bool
	Numbered bool // the restore keeps the original sequence numbers; below cluster level 4, this may be false even if it does

	Stored  uint64 // messages, including scheduled ones and pending dead letters
	NextSeq uint64

	Copied, DroppedOffsets uint64 // see queue.RestoreProgress
}

// RestoreStatus returns the restore status of a queue without marking the queue as used.
func (e *Engine) RestoreStatus(ctx context.Context, id queue.ID) (RestoreStatus, error) {
	return call(ctx, e, func(done func(RestoreStatus, error)) {
		status, err := RestoreStatus{}, ErrNoQueue
		e.store.With(id, func(q *queue.Queue) {
			p, stored := q.RestoreProgress(), q.Messages()+q.Scheduled()+q.PendingDeadLetters()
			status = RestoreStatus{Backup: p.Backup, Loaded: p.Messages, Complete: p.Complete, Numbered: p.Numbered, Stored: stored, NextSeq: q.NextSeq()}
			status.Copied, status.DroppedOffsets, err = p.Copied, p.DroppedOffsets, nil
		})
		done(status, err)
	})
}

var (
	// ErrRestoreRefused means that a queue cannot start the restore of a backup.
	ErrRestoreRefused = errors.New("the queue has an unfinished restore of another backup, or messages at the offsets of this one")
	// ErrRestoreGap means that a restore did not resume at the queue's next expected message.
	ErrRestoreGap = errors.New("the restore does not continue where the queue's last one ended; another restore may be running")
)
