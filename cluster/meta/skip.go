package meta

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/lineage"
	pb "github.com/warrenmq/warren/proto"
)

// The meta group can go back in time while queue groups and other nodes keep the numbers that it had issued. It can continue from an
// earlier state only in a new term, so from level 7, its counters skip at the first entry of each term.

// applyLog applies an entry together with its term and time.
func (s *state) applyLog(l *raft.Log, e *pb.MetaEntry, source *eventSource) effects {
	before, previous := s.level, s.lineage.Last()
	if at := l.AppendedAt.UnixNano(); before >= level.Seventh && l.Term != previous.Term {
		s.skipCounters(at, at-previous.Began)
	}
	eff := s.apply(l.Index, e, source)
	s.topology.SetAppliedIndex(l.Index)
	s.noteLineage(l)
	if before < level.Seventh && s.level >= level.Seventh {
		s.skipCounters(s.lineage.Last().Began, 0)
	}
	return eff
}

// skipCounters raises each counter to the floor of a time. A counter can be ahead of the clock, as after a standby's promotion, so it
// also advances by the time that has elapsed since the previous skip. Both arguments are in nanoseconds.
func (s *state) skipCounters(at, elapsed int64) {
	if s.clusterID == "" { // a new cluster has issued nothing
		return
	}
	skip := func(n uint64) uint64 { return max(n+1+lineage.Floor(elapsed), lineage.Floor(at)) }
	s.topology.SkipCounters(skip)
	if !s.pair.Closed { // a closed cluster's IDs must stay in step with those of its peer; see setPair
		s.topology.SkipIDs(true)
	}
	s.mqtt.SkipSerial(skip)
	s.workers.SkipGeneration(skip)
}

// Operators read the IDs of queue groups, so those do not skip to the clock. Instead, each process reports the highest ID on its disk when
// it registers, and GroupInfo.Origin exposes an ID that was issued twice nevertheless.

// groupGap returns the number of IDs to leave out before a new group. It is 0 unless this process has yet to see the registration of some
// node, whose disk may then have groups of an abandoned history. The gap is random, because that history may have left one too.
func groupGap(cfg *Config, nodes []Node) uint32 {
	members := cfg.Members()
	for _, n := range nodes {
		if n.ID != cfg.Self.ID && !slices.ContainsFunc(members, func(m Member) bool { return m.ID == n.ID && m.Epoch == n.Epoch }) {
			return 100 + rand.Uint32N(900)
		}
	}
	return 0
}

// restoreGroup defines a group of an abandoned history again, from the report of a node that has a replica.
func (s *state) restoreGroup(c *pb.MetaSetReplicas) {
	replicas := c.GetReplicas()
	s.lastGroup = max(s.lastGroup, c.GetGroup())
	s.groups[c.GetGroup()] = GroupInfo{
		ID: c.GetGroup(), Replicas: replicas, Target: replicas, Preferred: replicas[0], Size: min(len(replicas), MaxReplicas),
		Life: peer.RecoveryEpochOf(c.GetTerm()), Orphans: true, // until its leader has looked
	}
}

// SetOrphans records whether a group has orphaned queues with messages, so that the cluster waits for the data directories that they need.
func (ga *groupAdmin) SetOrphans(ctx context.Context, group uint64, present bool) error {
	if err := level.Require("a report of orphaned queues", level.Seventh, ga.local.Level()); err != nil {
		return err
	}
	return ga.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_SetOrphans{SetOrphans: &pb.MetaSetOrphans{Group: group, Present: present}}})
}

func (s *state) setOrphans(c *pb.MetaSetOrphans) error {
	g, known := s.groups[c.GetGroup()]
	if !known {
		return fmt.Errorf("queue group %d: %w", c.GetGroup(), ErrNotFound)
	}
	g.Orphans = c.GetPresent() && s.level >= level.Seventh
	s.groups[g.ID] = g
	return nil
}
