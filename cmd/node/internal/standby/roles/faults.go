package roles

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// faultsInterval is how often a standby assesses its health for the primary. While it has faults, it does so every recheckInterval.
	faultsInterval  = 5 * time.Second
	recheckInterval = 2 * time.Second
	// maxFaults limits the bytes of pair.Peer.Faults.
	maxFaults = 256
)

// watchFaults runs on a standby's meta leader, whose exchanges pass the result on. It reports only what two assessments in a row
// have found, because an election or a restart is no fault.
func (r *Roles) watchFaults(ctx context.Context) {
	defer r.faults.Store(nil)
	var previous []string
	for {
		limited, cancel := context.WithTimeout(ctx, exchangeTimeout)
		found := strings.Fields(r.cfg.Faults(limited))
		cancel()
		lasting := slices.DeleteFunc(previous, func(code string) bool { return !slices.Contains(found, code) })
		r.faults.Store(new(strings.Join(lasting, " ")))
		interval := faultsInterval
		if previous = found; len(found) > 0 {
			interval = recheckInterval
		}
		if !wait.Sleep(ctx, interval) {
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
