package node

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/internal/revert"
)

// recoveryNoticeTimeout limits the wait for the meta group to say whether a forced recovery explains a loss.
const recoveryNoticeTimeout = 5 * time.Second

// lossReporter reports the confirmed messages that queue groups have lost. That may be the only sign that a group's single replica has
// gone back in time.
type lossReporter struct {
	reverts *revert.Record
	current func(context.Context) error // the meta group's read barrier

	mu         sync.Mutex // may be taken under any lock
	recoveries map[uint64]seenRecovery
}

// seenRecovery is the latest forced recovery of a group, and the time at which this node learned of it.
type seenRecovery struct {
	epoch, stamp uint64
	at           time.Time
}

func (l *lossReporter) noteRecoveries(groups []meta.GroupInfo) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, g := range groups {
		if seen := l.recoveries[g.ID]; g.Life > seen.epoch || g.RecoveryStamp > seen.stamp {
			l.recoveries[g.ID] = seenRecovery{g.Life, g.RecoveryStamp, time.Now()}
		}
	}
}

// report implements edge.Config.OnLoss. A forced recovery explains only the loss of earlier messages, and has announced that loss.
func (l *lossReporter) report(group uint64, confirmed time.Time) {
	ctx, cancel := context.WithTimeout(context.Background(), recoveryNoticeTimeout)
	defer cancel()
	what := fmt.Sprintf("queue group %d lacked messages that it had confirmed to this node's publishers", group)
	if l.current(ctx) != nil { // the source of a recovery can learn of it before this node does
		what += ", and the meta group did not say whether a forced recovery explains that"
	}
	l.mu.Lock()
	explained := l.recoveries[group].at.After(confirmed)
	l.mu.Unlock()
	if explained {
		return
	}
	l.reverts.Note(revert.Event{
		Cause: "confirmed_messages_lost",
		Group: group,
		What:  what,
		Loss:  "the publishes and acknowledgements in that group's queues after the moment that it went back to",
	})
}
