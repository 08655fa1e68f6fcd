package migrate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/cmd/control"
)

// ledger holds a Warren queue's counters of received and dropped messages. Unlike the queue length, the counters do not decrease when
// messages are consumed or dead-lettered.
type ledger struct {
	Stored      int64            `json:"stored"`
	Discarded   map[string]int64 `json:"discarded"`
	DeadLetters map[string]int64 `json:"dead_letters"`
}

// ledger fetches a queue's message counters. It returns nil if the cluster does not keep these counters yet.
func (b *broker) ledger(ctx context.Context, name queueName) (*ledger, error) {
	if b.level < level.Fourth {
		return nil, nil
	}
	var q struct {
		Messages statistic
		Ledger   *ledger
	}
	switch err := b.get(ctx, control.Path("queues", name.vhost, name.name)+"?columns=messages,ledger", &q); {
	case err != nil:
		return nil, err
	case !q.Messages.known:
		return nil, errors.New("it has no leader in Warren; migrate again when the cluster is healthy")
	case q.Ledger == nil && q.Messages.n == 0: // the queue has never had a message
		return &ledger{}, nil
	}
	return q.Ledger, nil
}

// setBaseline records Warren's message counts before messages are moved, for the final comparison. If messages moved earlier have not been
// verified yet, it keeps the old baseline, so that the comparison covers them too.
func (v *mover) setBaseline(ctx context.Context, j *job) (err error) {
	if j.Unchecked {
		return nil
	}
	if j.Ledger, err = v.target.ledger(ctx, j.queueName); err != nil {
		return err
	}
	if j.Ledger != nil {
		j.Ledger.Stored -= j.Moved + j.Duplicates
	}
	j.Before, j.Unchecked = j.target.messages-j.Moved-j.Duplicates, true
	return nil
}

func (j *job) hasLedgers() bool { return j.Ledger != nil && j.targetLedger != nil }

// surplus returns the number of messages received by Warren minus the number moved. A negative result means that messages are missing.
func (j *job) surplus() int64 {
	if j.hasLedgers() {
		return j.targetLedger.Stored - j.Ledger.Stored - j.Moved - j.Duplicates
	}
	return j.target.messages - j.Before - j.Moved - j.Duplicates
}

// dropped describes, by reason, the messages that the Warren queue has dropped since setBaseline. It also returns how many of them are
// lost. A message does not count as lost if a consumer rejected it, or if it would also have expired at the source.
func (j *job) dropped() (reasons string, lost int64) {
	if !j.hasLedgers() {
		return "", 0
	}
	var list []string
	add := func(now, before map[string]int64) {
		for _, reason := range slices.Sorted(maps.Keys(now)) {
			n := now[reason] - before[reason]
			if n <= 0 || reason == "pending" || reason == "confirmed" {
				continue
			}
			list = append(list, fmt.Sprintf("%s: %d", reason, n))
			if intended := reason == "rejected" || (reason == "expired" && j.expiresAsAtSource()); !intended {
				lost += n
			}
		}
	}
	add(j.targetLedger.Discarded, j.Ledger.Discarded)
	add(j.targetLedger.DeadLetters, j.Ledger.DeadLetters)
	return strings.Join(list, ", "), lost
}

func (j *job) expiresAsAtSource() bool {
	source, target := j.atSource.MessageTTL, j.atTarget.MessageTTL
	return !j.atSource.DeadLetters && (!target.Set || (source.Set && source.N <= target.N))
}
