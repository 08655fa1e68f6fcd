package meta

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

const (
	snapshotRetry = 10 * time.Second // delay after a failed snapshot, because each failure logs an error
	// minTrailingEntries is the number of entries kept after a snapshot, regardless of their size. They let a follower that is
	// only slightly behind catch up without a snapshot.
	minTrailingEntries = 4
)

// logLimit returns a byte limit for both the log's growth between snapshots and the entries kept after a snapshot. The limit is at least
// the size of the state, so that a snapshot costs less than replaying the entries that it replaces.
func (rn *raftNode) logLimit() int64 {
	return max(int64(rn.cfg.SnapshotBytes), rn.fsm.lastBytes.Load())
}

// snapshots takes a snapshot whenever the replayCost of the newer entries has reached logLimit. It checks after every entry, because a late
// snapshot would enlarge the database file, which never shrinks.
func (rn *raftNode) snapshots(ctx context.Context, r *raft.Raft) {
	for ctx.Err() == nil {
		applied := rn.fsm.progress.now()
		if rn.fsm.logBytes.Load() >= rn.logLimit() {
			err := rn.compact(r)
			if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) && ctx.Err() == nil {
				rn.log.Error("failed to take a snapshot of the meta group; will retry", "error", err)
				wait.Sleep(ctx, snapshotRetry)
				continue
			}
		}
		rn.fsm.progress.await(ctx, applied+1)
	}
}

// compact takes a snapshot, after which Raft deletes all but the trailing entries.
func (rn *raftNode) compact(r *raft.Raft) error {
	conf := r.ReloadableConfig()
	conf.TrailingLogs = min(rn.cfg.TrailingEntries, max(minTrailingEntries, rn.entriesWithinLimit(r.LastIndex())))
	if err := r.ReloadConfig(conf); err != nil {
		return fmt.Errorf("set the number of log entries to keep: %w", err)
	}
	return r.Snapshot().Error()
}

// entriesWithinLimit counts backward from index last, and returns how many entries fit in logLimit. It stops at an unreadable entry, which
// is not worth keeping because it cannot be sent to a follower.
func (rn *raftNode) entriesWithinLimit(last uint64) (count uint64) {
	for free := rn.logLimit(); count < min(last, rn.cfg.TrailingEntries); count++ {
		var entry raft.Log
		err := rn.cfg.Stores.Log.GetLog(last-count, &entry)
		if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
			rn.log.Warn("cannot read an entry of the meta group's log; a snapshot will replace it", "index", last-count, "error", err)
		}
		free -= int64(len(entry.Data))
		if err != nil || free < 0 {
			break
		}
	}
	return count
}

// pendingSnapshot is a copy of the state that is not encoded yet. Raft continues to apply entries while Persist runs.
type pendingSnapshot struct {
	fsm      *fsm
	encode   func() ([]byte, error)
	logBytes int64 // the cost of the entries that this snapshot covers and the previous one did not
}

func (s pendingSnapshot) Persist(sink raft.SnapshotSink) error {
	b, err := s.encode()
	if err != nil {
		return err
	}
	if _, err := sink.Write(b); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	s.fsm.logBytes.Add(-s.logBytes)
	s.fsm.lastBytes.Store(int64(len(b)))
	return nil
}

func (pendingSnapshot) Release() {}

// replacing wraps the state machine so that restoring a snapshot also deletes the superseded log entries.
type replacing struct {
	*fsm
	stores Stores
}

// Restore restores a snapshot and then deletes superseded entries. A crash between the two steps is safe, because Restore runs again at
// startup.
func (r replacing) Restore(from io.ReadCloser) error {
	if err := r.fsm.Restore(from); err != nil {
		return err
	}
	var applied uint64
	r.view(func(s *state) { applied = s.applied })
	if err := dropReplaced(r.stores, applied); err != nil {
		return fmt.Errorf("delete the log entries replaced by a snapshot: %w", err)
	}
	return nil
}

// dropReplaced deletes the entries up to the newest snapshot, unless the log matches that snapshot (Raft paper, figure 13). hashicorp/raft
// keeps such entries when it installs a snapshot, even if they were never committed. If this node later became leader, it would send them
// to a lagging follower as committed entries.
//
// dropReplaced does nothing if the applied index shows that Raft restored an older snapshot instead, because Raft then needs the log.
func dropReplaced(st Stores, applied uint64) error {
	taken, err := st.Snapshots.List()
	if err != nil || len(taken) == 0 || (len(taken) > 1 && applied <= taken[1].Index) {
		return err
	}
	newest := taken[0]
	first, err := st.Log.FirstIndex()
	if err != nil || first == 0 || first > newest.Index {
		return err
	}
	var entry raft.Log
	switch err := st.Log.GetLog(newest.Index, &entry); {
	case err == nil && entry.Term == newest.Term:
		return nil
	case err != nil && !errors.Is(err, raft.ErrLogNotFound):
		return err
	}
	return st.Log.DeleteRange(first, newest.Index)
}

// formatVersion is the first byte of entries and snapshots.
const formatVersion = 1

var errFormat = errors.New("unrecognized format of meta group data; it is corrupt or was written by a newer version of Warren")

func encode(m proto.Message) ([]byte, error) {
	b, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend([]byte{formatVersion}, m)
	if err != nil {
		return nil, fmt.Errorf("encode meta group data: %w", err)
	}
	return b, nil
}

func decode(b []byte, m proto.Message) error {
	if len(b) == 0 || b[0] != formatVersion {
		return errFormat
	}
	if err := proto.Unmarshal(b[1:], m); err != nil {
		return fmt.Errorf("%w: %w", errFormat, err)
	}
	return nil
}

// prepareSnapshot copies the state, and returns a function that encodes the copy. Equal states give equal bytes.
// The definitions function encodes a copy of s.topology.
func (s *state) prepareSnapshot(definitions func() []byte) func() ([]byte, error) {
	p := &pb.MetaSnapshot{
		Applied: s.applied, ClusterId: s.clusterID, Expect: uint32(s.expect),
		LastGroup: s.lastGroup, Origins: s.sessions.toProto(),
		Forgotten: s.forgotten, Level: s.level, Imported: s.imported, Workers: s.workers.Snapshot(), Lineage: s.encodeLineage(),
		Users:            xslices.Map(s.sortedUsers(), userToProto),
		Permissions:      xslices.Map(s.permissions.sorted(), permissionToProto),
		TopicPermissions: xslices.Map(s.topics.sorted(), topicToProto),
		Nodes:            xslices.Map(s.sortedNodes(), nodeToProto),
		Groups:           xslices.Map(s.groupsWithReplicas(), groupToProto),
		RemovedGroups:    xslices.Map(s.removed, groupToProto),
	}
	for _, user := range slices.Sorted(maps.Keys(s.limits)) {
		p.UserLimits = append(p.UserLimits, &pb.MetaUserLimits{User: user, Limits: s.limits[user]})
	}
	encodeMQTT := s.mqtt.PrepareSnapshot()
	p = proto.CloneOf(p) // until here, p shares slices and maps with the state
	paired := s.pair
	return func() (_ []byte, err error) {
		if p.Pair, err = encodePair(paired); err != nil {
			return nil, err
		}
		p.Topology, p.Mqtt = definitions(), encodeMQTT()
		return encode(p)
	}
}

// restoreState decodes a snapshot. It rejects a snapshot with an unsupported cluster level, because it might misread the content.
func restoreState(b []byte, known uint64) (*state, error) {
	var p pb.MetaSnapshot
	if err := decode(b, &p); err != nil {
		return nil, err
	}
	if p.GetLevel() < level.First {
		return nil, errFormat
	}
	if err := level.Check("a snapshot of the meta group", p.GetLevel(), known); err != nil {
		return nil, err
	}
	t, err := topology.RestoreTopology(p.GetTopology())
	if err != nil {
		return nil, fmt.Errorf("restore definitions: %w", err)
	}
	t.SetLevel(p.GetLevel())
	s := newState()
	if s.mqtt, err = mqttstate.Restore(p.GetMqtt()); err != nil {
		return nil, fmt.Errorf("restore MQTT state: %w", err)
	}
	if s.workers, err = workerstate.Restore(p.GetWorkers()); err != nil {
		return nil, fmt.Errorf("restore shovels and federation links: %w", err)
	}
	s.applied, s.clusterID, s.expect = p.GetApplied(), p.GetClusterId(), int(p.GetExpect())
	s.topology, s.lastGroup, s.sessions = t, p.GetLastGroup(), sessionsFromProto(p.GetOrigins())
	s.forgotten, s.level, s.known, s.imported = p.GetForgotten(), p.GetLevel(), known, p.GetImported()
	for _, u := range p.GetUsers() {
		s.users[u.GetName()] = userFromProto(u)
	}
	for _, perm := range p.GetPermissions() {
		one := permissionFromProto(perm)
		s.permissions.put(permissionKey(one), one)
	}
	for _, topic := range p.GetTopicPermissions() {
		t := topicFromProto(topic)
		s.topics.put(topicKey(t), t)
	}
	for _, l := range p.GetUserLimits() {
		s.limits[l.GetUser()] = l.GetLimits()
	}
	for _, n := range p.GetNodes() {
		s.nodes[n.GetId()] = nodeFromProto(n)
	}
	for _, g := range p.GetGroups() {
		s.groups[g.GetId()] = groupFromProto(g)
	}
	for _, g := range p.GetRemovedGroups() {
		s.removed = append(s.removed, groupFromProto(g))
	}
	return s, errors.Join(s.restorePair(p.GetPair()), s.restoreLineage(p.GetLineage()))
}
