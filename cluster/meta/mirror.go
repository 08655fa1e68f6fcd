package meta

import (
	"context"
	"hash/fnv"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/xmaps"
	pb "github.com/warrenmq/warren/proto"
)

// MirrorStore reads the definitions and users of a primary, and writes those of a standby.
type MirrorStore struct {
	cfg       *Config
	fsm       *fsm
	bootstrap *bootstrapState
	proposer  *proposer
	reads     *readBarrier
}

// Export is the part of the meta group's state that a standby copies as definitions.
type Export struct {
	Revision          uint64
	Counters, Objects []byte              // see topology.Topology.PrepareExport
	Groups            map[queue.ID]uint64 // the group of each queue that is copied
	Access            Access
}

// Current is a read barrier.
func (ms *MirrorStore) Current(ctx context.Context) error { return ms.reads.Current(ctx) }

// Revision returns a number that changes with the content of this node's Export. It ignores queues that are not copied, although they
// advance the counters. It also changes with the cluster's role, so the export of a closed cluster has exact counters.
func (ms *MirrorStore) Revision() uint64 { return ms.fsm.revision.Load() }

func (eff *effects) affectsExport() bool {
	copied := func(c topology.Change) bool { return c.Queue == nil || c.Queue.Copied() }
	return eff.access || eff.paired || slices.ContainsFunc(eff.changes, copied)
}

// RecoveryEpoch returns a number that changes when the meta group is recovered by force. The numbers have no order. They derive from the
// cluster ID in the bootstrap state, which a forced recovery replaces before the node serves its shortened log.
func (ms *MirrorStore) RecoveryEpoch() uint64 {
	h := fnv.New64a()
	h.Write([]byte(ms.bootstrap.clusterID()))
	return h.Sum64()
}

// Export returns this node's state. It encodes the queues and bindings without holding a lock.
func (ms *MirrorStore) Export() (e Export) {
	var encode func() ([]byte, []byte, map[queue.ID]uint64)
	ms.prepare(func(s *state) {
		e.Revision, e.Access, encode = ms.Revision(), s.exportAccess(), s.topology.PrepareExport()
	})
	e.Counters, e.Objects, e.Groups = encode()
	return e
}

// Definitions returns a private copy of all of this node's definitions.
func (ms *MirrorStore) Definitions() (*topology.Topology, error) {
	var encode func([]byte) []byte
	ms.prepare(func(s *state) { encode = s.topology.PrepareSnapshot() })
	return topology.RestoreTopology(encode(nil))
}

func (ms *MirrorStore) prepare(read func(*state)) {
	ms.fsm.preparing.Lock()
	defer ms.fsm.preparing.Unlock()
	ms.fsm.view(read)
}

// ApplyDefinitions commits the batches in order, as the follower of p's epoch, and waits until they are visible on every node.
func (ms *MirrorStore) ApplyDefinitions(ctx context.Context, p pair.State, batches []topology.MirrorBatch) (err error) {
	var index uint64
	for _, b := range batches {
		if b.Added != nil {
			if err := ms.cfg.guard().CheckDefinition(b.Added); err != nil {
				return err
			}
		}
		if index, err = ms.commit(ctx, p, &pb.MetaMirror{Definitions: b.Steps}); err != nil {
			return err
		}
	}
	return ms.proposer.visibility.AwaitVisible(ctx, index)
}

// ApplyAccess makes the users, permissions and user limits equal to the primary's, as the follower of p's epoch. It skips the
// permissions for virtual hosts that do not exist yet. It keeps the accounts of p.LocalUsers, and also their permissions and limits unless
// the primary has a user of the same name.
func (ms *MirrorStore) ApplyAccess(ctx context.Context, p pair.State, primary Access) (err error) {
	var have Access
	var vhosts map[string]bool
	ms.fsm.view(func(s *state) {
		have = s.exportAccess()
		vhosts = xmaps.SetOf(s.topology.VHosts())
	})
	var index uint64
	for _, batch := range batchAccess(accessChanges(have, wantedAccess(have, primary, &p, vhosts))) {
		if index, err = ms.commit(ctx, p, batch); err != nil {
			return err
		}
	}
	return ms.proposer.visibility.AwaitVisible(ctx, index)
}

func (ms *MirrorStore) commit(ctx context.Context, p pair.State, m *pb.MetaMirror) (index uint64, err error) {
	c := &pb.MetaCommand{FollowerEpoch: p.Epoch, Body: &pb.MetaCommand_Mirror{Mirror: m}}
	ms.fsm.view(func(s *state) { err = s.checkRole(c) }) // a standby is at level 5, so every node can decode the command
	if err != nil {
		return 0, err
	}
	out := ms.proposer.propose(ctx, c)
	return out.index, out.err
}

// mirror applies a follower's changes of definitions and users. checkRole has verified the epoch.
func (s *state) mirror(index uint64, m *pb.MetaMirror, eff *effects) (r topology.Result, err error) {
	r.Changes, err = s.topology.ApplyMirror(m.GetDefinitions())
	for _, c := range r.Changes {
		if c.Kind == topology.VHostRemoved {
			s.forgetVHost(c.VHost)
			eff.evictions = append(eff.evictions, s.mqtt.DeleteVHost(c.VHost)...)
		}
	}
	for _, c := range m.GetAccess() {
		if err == nil {
			err = s.mirrorAccess(index, c, eff)
		}
	}
	return r, err
}
