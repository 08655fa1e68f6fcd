package datadir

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

// keyNewestLost stores the highest ID of a group that may have lost its data on this node. The key is written when the hard state is
// re-created while part of the log is also lost.
var keyNewestLost = []byte("Forgetful")

// noGroup is the ID under which keyNewestLost is stored. No queue group has it.
const noGroup = 0

// openHardState opens the store of the queue groups' votes and terms, and re-creates it if it is corrupt (see
// group.VotesLost). In a single-node cluster that has also lost part of its log, openHardState fails instead, because
// there is no other node to resynchronize from.
func (s *Stores) openHardState() (err error) {
	path := s.path("groups.db")
	s.HardState, err = s.OpenHardState(path)
	if errors.Is(err, log.ErrCorrupt) {
		alone, e := group.Alone(s.ServerID, s.Meta.Log, s.Meta.Snapshots)
		complete, e2 := meta.Released(s.Meta) // if false, the meta store is incomplete and `alone` is unreliable
		if e = errors.Join(e, e2); e != nil || ((alone || !complete) && s.Log.Damaged() != nil) {
			return errors.Join(err, e)
		}
		s.Logger.Error("Raft state of the queue groups (groups.db) is corrupt; resynchronizing this node's replicas from other nodes. "+
			"Groups with no other replica keep their local data", "error", err)
		if err = s.recreateHardState(path); err == nil {
			s.HardState, err = s.OpenHardState(path)
		}
	}
	if err != nil {
		return err
	}
	s.closers = append(s.closers, s.HardState)
	return nil
}

// MayHaveLost is called for a group that has no data on this node. It reports whether the reason may be data loss.
func (s *Stores) MayHaveLost(id uint64) bool {
	newest, err := s.HardState.Group(noGroup).GetUint64(keyNewestLost)
	return err == nil && id <= newest && s.Log.Damaged() != nil
}

// BoundLoss records that an earlier data loss does not affect groups created from now on. Pass all groups that exist now.
func (s *Stores) BoundLoss(groups []meta.GroupInfo) error {
	votes := s.HardState.Group(noGroup)
	if newest, err := votes.GetUint64(keyNewestLost); err != nil || newest < math.MaxUint64 {
		return nil // nothing was lost, or the bound is already set
	}
	newest := uint64(0)
	for _, g := range groups {
		newest = max(newest, g.ID)
	}
	return votes.SetUint64(keyNewestLost, newest)
}

// recreateHardState atomically replaces corrupt votes and terms with new ones.
func (s *Stores) recreateHardState(path string) error {
	groups, err := s.storedGroups()
	if err != nil {
		return err
	}
	unfinished := path + ".renewed"
	if err := os.Remove(unfinished); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	votes, err := s.OpenHardState(unfinished)
	if err != nil {
		return err
	}
	for _, id := range groups {
		snapshots, err := s.OpenSnapshots(s.path("groups"), id)
		if err == nil {
			err = group.VotesLost(s.ServerID, votes.Group(id), s.Log.Group(id), snapshots)
		}
		if err != nil {
			return errors.Join(fmt.Errorf("read the Raft state of group %d: %w", id, err), votes.Close())
		}
	}
	if s.Log.Damaged() != nil {
		err = votes.Group(noGroup).SetUint64(keyNewestLost, math.MaxUint64)
	}
	if err := errors.Join(err, votes.Close()); err != nil {
		return err
	}
	if err := os.Rename(unfinished, path); err != nil {
		return err
	}
	return errors.Join(os.Remove(unfinished+".lock"), log.OSFS().SyncDir(filepath.Dir(path)))
}

// storedGroups returns the groups that have log entries or a snapshot.
func (s *Stores) storedGroups() ([]uint64, error) {
	groups := s.Log.Groups()
	dirs, err := os.ReadDir(s.path("groups"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, f := range dirs {
		if id, err := strconv.ParseUint(f.Name(), 10, 64); err == nil {
			groups = append(groups, id)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups), nil
}
