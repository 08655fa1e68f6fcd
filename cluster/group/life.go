package group

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/peer"
)

// A group that has lost its majority for good is begun again, with what one replica has, its heir, or with
// nothing. That is another life of the group; the meta group says which one it is in. The heir writes an entry
// behind its log that makes it the only voter, and numbers its queues' messages anew (queue.Renew). Every other
// replica that is left of an earlier life is given up, and filled like any new one. It cannot do harm before it
// hears of that: replicas of different lives do not speak to each other (peer.Transport.Live), and nothing is
// served by one whose node does not know the meta group's word yet.

// Life is one of a group's lives. The first has the number 0, and no heir.
type Life struct {
	Number uint64
	Heir   string // the ServerID whose replica it begins with
	Empty  bool   // nothing is left that the heir could begin with
}

// keyEpoch is where a replica keeps the number of the life that it is of.
var keyEpoch = []byte("Life")

var (
	errStaleEpoch    = errors.New("replica is stale: it belongs to an earlier recovery epoch of its queue group")
	errSourceCorrupt = errors.New("this replica is the recovery source of its queue group but is corrupt; force recovery again from another replica, or with empty queues")
)

// isStale tells whether this node's replica of a group is of an earlier life than the present one, as far
// as that is known here.
func (h *Host) isStale(id uint64, stable raft.StableStore) (epoch Life, yes bool, err error) {
	epoch = h.cfg.Life(id)
	number, err := storedNumber(stable, keyEpoch)
	if number > epoch.Number { // this node does not know the meta group's newest word yet
		return Life{Number: number}, false, err
	}
	return epoch, number < epoch.Number, err
}

// admit looks whether a replica may be opened in the present life. One that has something of an earlier one may
// not, but for the heir; begins says that the life begins with this replica.
func (h *Host) admit(id uint64, stable raft.StableStore) (epoch Life, begins bool, err error) {
	epoch, stale, err := h.isStale(id, stable)
	if err != nil || !stale {
		return epoch, false, err
	}
	begins = epoch.Heir == h.cfg.Self
	if begins && !epoch.Empty {
		return epoch, true, nil
	}
	empty, err := h.empty(id)
	if err != nil {
		return epoch, false, err
	}
	if !empty {
		return epoch, false, errStaleEpoch
	}
	if begins {
		return epoch, true, nil
	}
	return epoch, false, h.enterEpoch(stable, epoch)
}

// enterEpoch notes that a replica is of a life, in which nobody of an earlier one gets its vote.
func (h *Host) enterEpoch(stable raft.StableStore, epoch Life) error {
	if err := stable.SetUint64(keyTerm, peer.FirstTerm(epoch.Number)); err != nil {
		return err
	}
	return stable.SetUint64(keyEpoch, epoch.Number)
}

// beginEpoch begins a life with what this replica has. A crash in between has it done once more, which changes nothing.
func (g *Group) beginEpoch(epoch Life, snapshots raft.SnapshotStore) error {
	last, err := g.entries.LastIndex()
	if err != nil {
		return wrapCorruption(err)
	}
	taken, err := snapshots.List()
	if err != nil {
		return wrapCorruption(err)
	}
	if len(taken) > 0 {
		last = max(last, taken[0].Index)
	}
	if err := g.awaitSettlement(lostSettled); err != nil {
		return err
	}
	var commands []queue.Command
	for _, id := range g.host.cfg.Queues(g.id) {
		commands = append(commands, queue.Renew{Queue: id, Life: epoch.Number})
	}
	self := raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(g.host.cfg.Self), Address: raft.ServerAddress(g.host.cfg.Self)}
	term, now := peer.FirstTerm(epoch.Number), time.Now()
	if err := g.stable.SetUint64(keyTerm, term); err != nil {
		return err
	}
	err = g.entries.StoreLogs([]*raft.Log{
		{Index: last + 1, Term: term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{self}}), AppendedAt: now},
		{Index: last + 2, Term: term, Type: raft.LogCommand, Data: queue.EncodeCommands(commands...), AppendedAt: now},
	})
	if err != nil {
		return fmt.Errorf("start recovery epoch %d: %w", epoch.Number, err)
	}
	g.logger.Error("queue group force-recovered; data stored only on the lost replicas is gone", "recovery_epoch", epoch.Number, "last_index", last)
	return g.host.enterEpoch(g.stable, epoch)
}

// lostSettled stands for an entry that will never come: one that settled messages whose bodies this replica was not
// sent with a snapshot, or has reclaimed, and that was lost with the others.
const lostSettled = math.MaxInt64

// settleLost does what such entries did, when the heir leads for the first time.
func (g *Group) settleLost(ctx context.Context) error {
	by, err := storedNumber(g.stable, keySettledBy)
	if err != nil || by != lostSettled {
		return err
	}
	commands, err := g.fsm.settleBodiless(ctx)
	if err != nil {
		return err
	}
	if len(commands) > 0 {
		g.logger.Warn("removing messages that have no body on this replica; they were already settled on the lost replicas", "queues", len(commands))
		err := g.callRaft(func() raft.Future {
			return g.raft.ApplyLog(raft.Log{Data: queue.EncodeCommands(commands...)}, proposeTimeout)
		})
		if err != nil {
			return err
		}
	}
	return g.stable.SetUint64(keySettledBy, 0)
}

// authorizeWipe gives a replica that is to be wiped its leave: that of the group's leader, who leads in the present life.
// Until the heir has begun that, what others have may be needed: heir says that the group is to go on with this one.
func (h *Host) authorizeWipe(ctx context.Context, id uint64, stable raft.StableStore, corrupt bool) (isSource bool, err error) {
	epoch, stale, err := h.isStale(id, stable)
	switch {
	case err != nil:
		return false, err
	case !stale || epoch.Heir != h.cfg.Self:
		return false, h.requestRemoval(ctx, id)
	case epoch.Empty:
		return false, nil
	case corrupt:
		return false, errSourceCorrupt
	}
	return true, nil
}

// Lives tells whether this replica is of its group's present life, as far as that is known here.
func (g *Group) Lives() bool { return g.epoch >= g.host.cfg.Life(g.id).Number }
