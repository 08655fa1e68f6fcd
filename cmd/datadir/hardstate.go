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

// keyNewestLost is written when this node loses both its Raft hard state and part of its log. The value is a group ID: any group with that
// ID or a lower one may have lost its data on this node.
var keyNewestLost = []byte("Forgetful")

// noGroup is a reserved group ID, under which keyNewestLost is stored.
const noGroup = 0

// openHardState opens the store of the queue groups' votes and terms, and re-creates it if it is corrupt (see group.RecoverHardState). If a
// single-node cluster has lost part of its log as well, openHardState fails instead, because no other node could restore the data.
func (s *Stores) openHardState() (err error) {
	path := s.path("groups.db")
	s.HardState, err = s.OpenHardState(path)
	if errors.Is(err, log.ErrCorrupt) {
		alone, e := group.Alone(s.ServerID, s.Meta.Log, s.Meta.Snapshots)
		complete, e2 := meta.Released(s.Meta) // an incomplete meta store makes group.Alone unreliable, so the check below then assumes a single-node cluster
		if e = errors.Join(e, e2); e != nil || ((alone || !complete) && s.Log.UnattributedCorruption() != nil) {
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

// MayHaveLost reports whether corruption may explain why this node has no data for a group. Call it only for a group with no local data.
func (s *Stores) MayHaveLost(id uint64) bool {
	newest, err := s.HardState.Group(noGroup).GetUint64(keyNewestLost)
	return err == nil && id <= newest && s.Log.UnattributedCorruption() != nil
}

// BoundLoss narrows a recorded data loss, which at first covers every group ID, to the groups that exist now. MayHaveLost then returns
// false for groups created later. The argument must list all existing groups.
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

// recreateHardState atomically replaces the corrupt store of votes and terms with a new store.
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
			err = group.RecoverHardState(s.ServerID, votes.Group(id), s.Log.Group(id), snapshots)
		}
		if err != nil {
			return errors.Join(fmt.Errorf("read the Raft state of group %d: %w", id, err), votes.Close())
		}
	}
	if s.Log.UnattributedCorruption() != nil {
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
