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

// keyLife is where a replica keeps the number of the life that it is of.
var keyLife = []byte("Life")

var (
	errOutlived = errors.New("replica is stale: it belongs to an earlier recovery epoch of its queue group")
	errHeir     = errors.New("this replica is the recovery source of its queue group but is corrupt; force recovery again from another replica, or with empty queues")
)

// outlived tells whether this node's replica of a group is of an earlier life than the present one, as far
// as that is known here.
func (h *Host) outlived(id uint64, stable raft.StableStore) (life Life, yes bool, err error) {
	life = h.cfg.Life(id)
	number, err := storedNumber(stable, keyLife)
	if number > life.Number { // this node does not know the meta group's newest word yet
		return Life{Number: number}, false, err
	}
	return life, number < life.Number, err
}

// admit looks whether a replica may be opened in the present life. One that has something of an earlier one may
// not, but for the heir; begins says that the life begins with this replica.
func (h *Host) admit(id uint64, stable raft.StableStore) (life Life, begins bool, err error) {
	life, outlived, err := h.outlived(id, stable)
	if err != nil || !outlived {
		return life, false, err
	}
	begins = life.Heir == h.cfg.Self
	if begins && !life.Empty {
		return life, true, nil
	}
	empty, err := h.empty(id)
	if err != nil {
		return life, false, err
	}
	if !empty {
		return life, false, errOutlived
	}
	if begins {
		return life, true, nil
	}
	return life, false, h.enter(stable, life)
}

// enter notes that a replica is of a life, in which nobody of an earlier one gets its vote.
func (h *Host) enter(stable raft.StableStore, life Life) error {
	if err := stable.SetUint64(keyTerm, peer.FirstTerm(life.Number)); err != nil {
		return err
	}
	return stable.SetUint64(keyLife, life.Number)
}

// beginLife begins a life with what this replica has. A crash in between has it done once more, which changes nothing.
func (g *Group) beginLife(life Life, snapshots raft.SnapshotStore) error {
	last, err := g.entries.LastIndex()
	if err != nil {
		return orDamaged(err)
	}
	taken, err := snapshots.List()
	if err != nil {
		return orDamaged(err)
	}
	if len(taken) > 0 {
		last = max(last, taken[0].Index)
	}
	if err := g.await(lostSettled); err != nil {
		return err
	}
	var commands []queue.Command
	for _, id := range g.host.cfg.Queues(g.id) {
		commands = append(commands, queue.Renew{Queue: id, Life: life.Number})
	}
	self := raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(g.host.cfg.Self), Address: raft.ServerAddress(g.host.cfg.Self)}
	term, now := peer.FirstTerm(life.Number), time.Now()
	if err := g.stable.SetUint64(keyTerm, term); err != nil {
		return err
	}
	err = g.entries.StoreLogs([]*raft.Log{
		{Index: last + 1, Term: term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{self}}), AppendedAt: now},
		{Index: last + 2, Term: term, Type: raft.LogCommand, Data: queue.EncodeCommands(commands...), AppendedAt: now},
	})
	if err != nil {
		return fmt.Errorf("start recovery epoch %d: %w", life.Number, err)
	}
	g.logger.Error("queue group force-recovered; data stored only on the lost replicas is gone", "recovery_epoch", life.Number, "last_index", last)
	return g.host.enter(g.stable, life)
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
	commands, err := g.fsm.bodiless(ctx)
	if err != nil {
		return err
	}
	if len(commands) > 0 {
		g.logger.Warn("removing messages that have no body on this replica; they were already settled on the lost replicas", "queues", len(commands))
		err := g.ask(func() raft.Future {
			return g.raft.ApplyLog(raft.Log{Data: queue.EncodeCommands(commands...)}, proposeTimeout)
		})
		if err != nil {
			return err
		}
	}
	return g.stable.SetUint64(keySettledBy, 0)
}

// release gives a replica that is to be wiped its leave: that of the group's leader, who leads in the present life.
// Until the heir has begun that, what others have may be needed: heir says that the group is to go on with this one.
func (h *Host) release(ctx context.Context, id uint64, stable raft.StableStore, damaged bool) (heir bool, err error) {
	life, outlived, err := h.outlived(id, stable)
	switch {
	case err != nil:
		return false, err
	case !outlived || life.Heir != h.cfg.Self:
		return false, h.askToExpel(ctx, id)
	case life.Empty:
		return false, nil
	case damaged:
		return false, errHeir
	}
	return true, nil
}

// Lives tells whether this replica is of its group's present life, as far as that is known here.
func (g *Group) Lives() bool { return g.life >= g.host.cfg.Life(g.id).Number }
