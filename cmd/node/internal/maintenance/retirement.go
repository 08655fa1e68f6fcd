package maintenance

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/internal/wait"
)

var errRetiring = errors.New("the node is being removed from the cluster; to keep it, run remove_node --cancel")

// exitDelay is how long a node postpones its exit for the next request of a remove_node command that runs through this node.
const exitDelay = 10 * time.Second

// Retirement does this node's part of remove_node. It keeps the node in maintenance mode, and stops it when nothing depends on it anymore.
type Retirement struct {
	drainer   *Drainer
	transient func(func(*queue.State)) // locks the state of this node's transient queues
	halt      func()
	exitAfter atomic.Int64 // in Unix ns

	started bool // whether this process has seen the node marked as retiring
	drained bool // whether the removal, and not an operator, began maintenance mode
}

// NewRetirement returns a Retirement. halt starts a graceful shutdown.
func NewRetirement(d *Drainer, transient func(func(*queue.State)), halt func()) *Retirement {
	return &Retirement{drainer: d, transient: transient, halt: halt}
}

// PostponeExit keeps the node from finishing its removal for exitDelay, or lifts that delay.
func (r *Retirement) PostponeExit(postpone bool) {
	if postpone {
		r.exitAfter.Store(time.Now().Add(exitDelay).UnixNano())
	} else {
		r.exitAfter.Store(0)
	}
}

// Run follows the meta group until ctx ends.
func (r *Retirement) Run(ctx context.Context) error {
	cfg, changed := &r.drainer.cfg, make(chan struct{}, 1)
	cfg.Meta.WatchGroups(func([]meta.GroupInfo) { wait.Signal(changed) })
	for {
		var again <-chan time.Time
		if r.started {
			again = time.After(maintenanceEvery)
		}
		select {
		case <-changed:
		case <-again:
		case <-ctx.Done():
			return nil
		}
		removed, err := r.step(ctx)
		if err != nil && ctx.Err() == nil {
			cfg.Logger.Warn("cannot continue the removal of this node; will retry", "error", err)
		}
		if removed {
			cfg.Logger.Warn("this node was removed from the cluster and is stopping; its replicas have moved to other nodes, " +
				"so to use it again, empty its data directory")
			r.halt()
			<-ctx.Done()
			return nil
		}
	}
}

func (r *Retirement) step(ctx context.Context) (removed bool, err error) {
	cfg := &r.drainer.cfg
	id := cfg.View.Self().Node
	if slices.Contains(cfg.Meta.Forgotten(), id) {
		return r.started, nil // without remove_node, the node is being reset or was forgotten by force
	}
	self, _ := cfg.Meta.Node(id)
	if !self.Retiring {
		return false, r.undo(ctx)
	}
	if !r.started {
		var transient int
		cfg.Meta.View(func(t *topology.Topology) { transient = t.CountAt(id) })
		cfg.Logger.Warn("this node is being removed from the cluster; its non-durable queues will be deleted", "non_durable_queues", transient)
		if cfg.Host.HoldsSegmentFiles() {
			cfg.Logger.Info("this node will stop only after other replicas have verified their copies of its stream segment files")
		}
		r.started = true
	}
	if !cfg.Ineligible.Is(nodestate.Maintenance) {
		r.drained = true
		if err := r.drainer.Drain(ctx); err != nil {
			return false, err
		}
	}
	if time.Now().UnixNano() < r.exitAfter.Load() || (!self.DeleteNonDurable && r.hasNonDurableMessages(id)) {
		return false, nil
	}
	if cfg.Host.HoldsSegmentFiles() {
		return false, nil
	}
	return cfg.Meta.FinishRetirement(ctx)
}

// hasNonDurableMessages reports whether the node's exit would delete messages. Publishers on other nodes can add them during the removal.
// Exclusive queues do not count, because they end with their connections.
func (r *Retirement) hasNonDurableMessages(self string) (found bool) {
	var ids []queue.ID
	r.drainer.cfg.Meta.View(func(t *topology.Topology) {
		for _, q := range t.QueuesAt(self) {
			if !q.Exclusive {
				ids = append(ids, q.ID)
			}
		}
	})
	r.transient(func(s *queue.State) {
		found = slices.ContainsFunc(ids, func(id queue.ID) bool { return s.Queue(id) != nil && s.Queue(id).Messages() > 0 })
	})
	return found
}

// undo returns the node to its earlier state after a canceled removal.
func (r *Retirement) undo(ctx context.Context) error {
	if r.drained {
		if err := r.drainer.Revive(ctx); err != nil {
			return err
		}
	}
	r.started, r.drained = false, false
	return nil
}
