package node

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/meta"
)

// keyForgetful is beside the votes, of no queue group: the newest group that may have had some when they were begun
// anew while a part of the log was lost, too.
var keyForgetful = []byte("Forgetful")

// openHardState opens the votes and terms of the queue groups. If they are corrupt, it re-creates them as group.VotesLost
// describes. It does not do so on a single node that has also lost part of its log, because no other node could
// resynchronize its replicas.
func (n *Node) openHardState() (err error) {
	path, open := n.path("groups.db"), n.cfg.World.Stable
	n.stable, err = open(path, n.cfg.StallTimeout)
	if errors.Is(err, log.ErrCorrupt) {
		alone, e := group.Alone(n.self.Node, n.stores.Log, n.stores.Snapshots)
		whole, e2 := meta.Released(n.stores) // else nobody knows whether it is alone
		if e = errors.Join(e, e2); e != nil || (alone || !whole) && n.log.Damaged() != nil {
			return errors.Join(err, e)
		}
		n.logger.Error("Raft state of the queue groups (groups.db) is corrupt; resynchronizing this node's replicas from other nodes. Groups with no other replica keep their local data", "error", err)
		if err = n.recreateHardState(path); err == nil {
			n.stable, err = open(path, n.cfg.StallTimeout)
		}
	}
	if err != nil {
		return err
	}
	n.closers = append(n.closers, n.stable)
	return nil
}

// forgot tells whether a group of which nothing is here may have had something.
func (n *Node) forgot(id uint64) bool {
	newest, err := n.stable.Group(metaGroup).GetUint64(keyForgetful)
	return err == nil && id <= newest && n.log.Damaged() != nil
}

// remember is for a node that knows all groups: those that are made from now on have forgotten nothing.
func (n *Node) remember(groups []meta.GroupInfo) error {
	votes := n.stable.Group(metaGroup)
	if newest, err := votes.GetUint64(keyForgetful); err != nil || newest < math.MaxUint64 {
		return nil // nothing was lost, or it is known of which groups
	}
	newest := uint64(0)
	for _, g := range groups {
		newest = max(newest, g.ID)
	}
	return votes.SetUint64(keyForgetful, newest)
}

// recreateHardState atomically replaces corrupt votes and terms with new ones.
func (n *Node) recreateHardState(path string) error {
	groups, err := n.replicasKept()
	if err != nil {
		return err
	}
	unfinished := path + ".renewed"
	if err := os.Remove(unfinished); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	votes, err := n.cfg.World.Stable(unfinished, n.cfg.StallTimeout)
	if err != nil {
		return err
	}
	for _, id := range groups {
		taken, err := n.cfg.World.Snapshots(n.path("groups"), id)
		if err == nil {
			err = group.VotesLost(n.self.Node, votes.Group(id), n.log.Group(id), taken)
		}
		if err != nil {
			return errors.Join(fmt.Errorf("read the Raft state of group %d: %w", id, err), votes.Close())
		}
	}
	if n.log.Damaged() != nil {
		err = votes.Group(metaGroup).SetUint64(keyForgetful, math.MaxUint64)
	}
	if err := errors.Join(err, votes.Close()); err != nil {
		return err
	}
	if err := os.Rename(unfinished, path); err != nil {
		return err
	}
	return errors.Join(os.Remove(unfinished+".lock"), log.OSFS().SyncDir(filepath.Dir(path)))
}

// replicasKept are the groups of which there is a log or a snapshot.
func (n *Node) replicasKept() ([]uint64, error) {
	groups := n.log.Groups()
	folders, err := os.ReadDir(n.path("groups"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, f := range folders {
		if id, err := strconv.ParseUint(f.Name(), 10, 64); err == nil {
			groups = append(groups, id)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups), nil
}
