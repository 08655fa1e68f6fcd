package roles

import (
	"context"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// faultsInterval is how often a standby assesses its health for the primary.
	faultsInterval = 5 * time.Second
	// maxFaults limits the bytes of pair.Peer.Faults.
	maxFaults = 256
)

// watchFaults runs on a standby's meta leader, whose exchanges pass the result on.
func (r *Roles) watchFaults(ctx context.Context) {
	defer r.faults.Store(nil)
	for {
		limited, cancel := context.WithTimeout(ctx, exchangeTimeout)
		r.faults.Store(new(r.cfg.Faults(limited)))
		cancel()
		if !wait.Sleep(ctx, faultsInterval) {
			return
		}
	}
}

// storeFaults stores what the standby has reported to the primary whose state is s.
func (r *Roles) storeFaults(ctx context.Context, s *pair.State, reported *string) {
	if reported == nil || s.Role != pair.Primary || r.cfg.Cluster.Level() < level.Sixth {
		return
	}
	faults := strings.ToValidUTF8((*reported)[:min(len(*reported), maxFaults)], "")
	if faults == s.Peer.Faults {
		return
	}
	_, err := r.update(ctx, func(next *pair.State) (bool, error) {
		next.Peer.Faults = faults
		return next.Role == pair.Primary && next.ID == s.ID, nil
	})
	if err != nil {
		r.cfg.Logger.Debug("cannot store the standby's faults", "error", err) // the next exchange tries again
	}
}
