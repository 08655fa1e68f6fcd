package unreplicated

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"time"

	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	freezeTimeout = 15 * time.Second
	reachTimeout  = 8 * time.Second // lets a call wait twice for a leader
	freezePoll    = 50 * time.Millisecond
)

// StatusFunc is round.Groups.Status.
type StatusFunc func(ctx context.Context, group, since uint64) (round.GroupStatus, error)

// AwaitFrozen returns when the given queue groups have frozen. Until then, two backups with the same ID could differ, and a resumed
// restore would skip the wrong messages.
func (c *Copied) AwaitFrozen(ctx context.Context, status StatusFunc, groups []uint64) error {
	ctx, cancel := context.WithTimeout(ctx, freezeTimeout)
	defer cancel()
	for _, group := range groups {
		for began := time.Now(); ; {
			s, err := status(ctx, group, math.MaxUint64) // no queue has changed after that index
			if err == nil && s.Frozen && s.Epoch >= c.Fenced.Epoch {
				break
			}
			if (err == nil || time.Since(began) < reachTimeout) && wait.Sleep(ctx, freezePoll) {
				continue
			}
			if err != nil {
				return unreachable(group, err)
			}
			return fmt.Errorf("queue group %d has not frozen yet; try again in a few seconds", group)
		}
	}
	return nil
}

func unreachable(group uint64, err error) error {
	return fmt.Errorf("cannot reach queue group %d of this cluster; start the nodes with its replicas (doctor lists those that are down): %w", group, err)
}

// Origin identifies the unreplicated messages. The ID changes with anything that can change them: another fencing, other positions,
// or a forced recovery of this cluster, whose groups have the given recovery epochs. Its first 4 bytes depend only on the fencing, so that
// a queue can tell that it has messages from an earlier attempt. The loss of a corrupt message does not change the ID; see
// broker/restore/append.go.
func (c *Copied) Origin(recoveryEpochs map[uint64]uint64) standby.Origin {
	recoveries := uint64(0)
	for _, epoch := range recoveryEpochs {
		recoveries += epoch
	}
	s := &c.Fenced
	fencing := sha256.Sum256(fmt.Appendf(nil, "%q %d %d", s.ID, s.Generation, s.Epoch))
	id := sha256.Sum256(fmt.Appendf(nil, "%x %d %d %d %t", fencing, c.RecoveryPoint.UnixMilli(), recoveries, c.lowered, c.NothingToSave))
	copy(id[:4], fencing[:])
	return standby.Origin{BackupID: [16]byte(id[:16]), NothingToSave: c.NothingToSave}
}
