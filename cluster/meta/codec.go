package meta

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
	pb "github.com/warrenmq/warren/proto"
)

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
		Forgotten: s.forgotten, Level: s.level, Imported: s.imported, Workers: s.workers.Snapshot(),
	}
	for _, u := range s.sortedUsers() {
		p.Users = append(p.Users, userToProto(u))
	}
	for _, perm := range s.sortedPermissions() {
		p.Permissions = append(p.Permissions, permissionToProto(perm))
	}
	for _, topic := range s.sortedTopics() {
		p.TopicPermissions = append(p.TopicPermissions, topicToProto(topic))
	}
	for _, user := range slices.Sorted(maps.Keys(s.limits)) {
		p.UserLimits = append(p.UserLimits, &pb.MetaUserLimits{User: user, Limits: s.limits[user]})
	}
	for _, n := range s.sortedNodes() {
		p.Nodes = append(p.Nodes, nodeToProto(n))
	}
	for _, g := range s.sortedGroups() {
		p.Groups = append(p.Groups, groupToProto(g))
	}
	encodeMQTT := s.mqtt.PrepareSnapshot()
	p = proto.CloneOf(p) // until here, p shares slices and maps with the state
	return func() ([]byte, error) {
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
		s.permissions[permissionKey{perm.GetUser(), perm.GetVhost()}] = permissionFromProto(perm)
	}
	for _, topic := range p.GetTopicPermissions() {
		t := topicFromProto(topic)
		s.topics[topicKey{t.User, t.VHost, t.Exchange}] = t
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
	return s, nil
}
