package restore

import (
	"context"
	"errors"
	"strings"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

// A restore preserves sequence numbers where clients see them: as stream offsets and as MQTT packet IDs. The exception is an MQTT session's
// queue that has already held messages in this cluster. Its client has seen packet IDs from that queue's current numbering, so the restored
// messages continue that numbering instead.

const renumberedWarning = "it has had other messages, so the restored ones have new MQTT packet IDs, and those that were in flight are delivered again; " +
	"to keep the IDs, delete the queue and restore it with --overwrite"

// isSessionQueue reports whether name has the form of an MQTT session's queue name (see mqttstate.QueueName).
func isSessionQueue(name string) bool {
	return strings.HasPrefix(name, "mqtt-subscription-") && strings.HasSuffix(name, "qos1")
}

// nextSeq returns the queue's next sequence number from the backup, or 0 if the restored messages must get new numbers.
func (s *Service) nextSeq(want Queue, have leader.RestoreStatus, backup uint64) uint64 {
	if want.SessionNextSeq == 0 {
		return want.NextSeq
	}
	unused := have.NextSeq <= 1 && have.Stored == 0
	// Keep the backup's sequence numbers if the queue is unused, or if an earlier attempt of this restore kept them (Numbered). Below level
	// 4, the leader may not report Numbered, so assume that it is set. A wrong guess is harmless, because only the restore's first command
	// decides the numbering.
	if unused || (have.Backup == backup && (have.Numbered || s.requireLevel(level.Fourth) != nil)) {
		return want.SessionNextSeq
	}
	return 0
}

// numberedQueue returns the queue's ID if its leader reports that it kept the backup's sequence numbers (reliable from level 4), or 0.
func (s *Service) numberedQueue(ctx context.Context, name Name, backup uint64) (queue.ID, error) {
	q, ok := s.find(name)
	if !ok || q.Group == 0 {
		return 0, nil
	}
	have, err := s.progress(ctx, q.ID)
	if err != nil || have.Backup != backup || !have.Numbered {
		return 0, err
	}
	return q.ID, nil
}

// progress returns a queue's restore status. It returns the zero value if the queue does not exist in its group yet.
func (s *Service) progress(ctx context.Context, id queue.ID) (leader.RestoreStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	have, err := s.Groups.RestoreStatus(ctx, id)
	if errors.Is(err, leader.ErrNoQueue) {
		return leader.RestoreStatus{}, nil
	}
	return have, err
}
