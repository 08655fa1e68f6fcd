package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
)

// After a restore, a leader can replace entries that this replica had applied in an earlier process. Compaction may have removed the
// messages that those entries had settled, and which are now unsettled again. The replica cannot tell such entries from uncommitted ones,
// so it stays in its group, and reads its messages once it has caught up. That read has no rate limit, because the replica counts as a
// complete copy until it ends.

// keyReplacedFrom is the stable store key for the index of the first replaced entry, until the messages have been read.
var keyReplacedFrom = []byte("ReplacedFrom")

const verifyPause = time.Second

var errCompactedAhead = errors.New("compaction has removed messages that were settled only before the other replicas' disks went back in time")

// VerifyBodies has a replica check that it has all its messages, because its leader is about to replace its entries. The check waits
// until the given index is applied. A replica that lacks any message is resynchronized.
func (h *Host) VerifyBodies(id, from uint64) error {
	h.mu.Lock()
	g := cmp.Or(h.groups[id], h.opening[id])
	h.mu.Unlock()
	if g == nil {
		return nil
	}
	defer wait.Signal(g.replaced)
	return g.stable.SetUint64(keyReplacedFrom, from)
}

// verifyBodies runs the checks that VerifyBodies has requested, also in an earlier process, until ctx ends.
func (g *Group) verifyBodies(ctx context.Context) {
	for {
		var again <-chan time.Time
		done, err := g.verifyBodiesOnce(ctx)
		if err != nil && ctx.Err() == nil {
			g.logger.Warn("cannot verify the replica's messages; retrying", "error", err)
		}
		if !done {
			again = time.After(verifyPause)
		}
		select {
		case <-ctx.Done():
			return
		case <-g.replaced:
		case <-again:
		}
	}
}

func (g *Group) verifyBodiesOnce(ctx context.Context) (done bool, err error) {
	from, err := storedNumber(g.stable, keyReplacedFrom)
	if err != nil || from == 0 {
		return err == nil, err
	}
	omits := false
	g.Locked(func(*queue.State) { omits = g.fsm.last < g.fsm.awaited.omittedUntil })
	if omits || g.raft.AppliedIndex() < from {
		return false, nil
	}
	for index := from - 1; index > g.fsm.position(); index-- { // the state machine lags Raft, and sees only commands
		var e raft.Log
		if err := g.entries.GetLog(index, &e); errors.Is(err, raft.ErrLogNotFound) {
			break
		} else if err != nil || e.Type == raft.LogCommand {
			return false, err
		}
	}
	missing, err := g.fsm.settleBodiless(ctx, true)
	if err != nil {
		return false, err
	}
	if len(missing) > 0 {
		if err := g.host.mark(g.id); err != nil {
			return false, err
		}
		go g.host.reportCorrupt(g, fmt.Errorf("%w: %w", errCorruptReplica, errCompactedAhead)) // it waits for this goroutine
	}
	err = g.stable.SetUint64(keyReplacedFrom, 0)
	return err == nil, err
}
