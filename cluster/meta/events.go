package meta

import (
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/events"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	pb "github.com/warrenmq/warren/proto"
)

// eventSource publishes the events caused by metadata commands. To publish each event once, it handles only the commands that this process
// proposed. It thus skips other nodes' commands, and commands replayed after a restart, which carry an earlier process epoch. Only Raft's
// FSM goroutine uses an eventSource.
type eventSource struct {
	to        events.Publisher // nil if events are disabled
	proposals *proposals
	deletions *deletions
	recorder  events.Recorder
}

// begin prepares a command's events before the command is applied, without modifying s. It returns nil if this node publishes no events for
// the command. Otherwise the caller must call the returned function after applying the command.
func (e *eventSource) begin(s *state, b *pb.MetaBatch, c *pb.MetaCommand) (end func(outcome)) {
	if e == nil || e.to == nil || b.GetOrigin() != e.proposals.origin || b.GetEpoch() != e.proposals.epoch || !e.to.Wanted() {
		return nil
	}
	if c.GetFollowerEpoch() != 0 {
		return nil // the primary has published these events, and the standby receives them as messages
	}
	e.recorder.Actor = e.proposals.actor(c.GetNumber())
	applied := e.prepare(s, c)
	return func(out outcome) {
		if out.err == nil {
			applied()
		}
		e.recorder.Changes(s.topology, out.result.Changes, eventNodes{s})
	}
}

// deleted records the events of an announced deletion. Any node's batch may carry the deletion, but only the process that announced it
// publishes the events.
func (e *eventSource) deleted(s *state, id queue.ID, changes []topology.Change) {
	if e == nil || e.to == nil || !e.to.Wanted() {
		return
	}
	if d := e.deletions.find(id); d != nil && d.own {
		e.recorder.Actor = d.actor
		e.recorder.Changes(s.topology, changes, eventNodes{s})
	}
}

// flush publishes a log entry's events. It runs after routing is updated, so that bindings added by the same entry receive them.
func (e *eventSource) flush() {
	if e != nil {
		e.recorder.Flush(e.to)
	}
}

// prepare saves the old values that a command's events need. Call the returned function after applying it, to record the events.
func (e *eventSource) prepare(s *state, c *pb.MetaCommand) (applied func()) {
	r := &e.recorder
	switch body := c.GetBody().(type) {
	case *pb.MetaCommand_Topology:
		if command, err := topology.DecodeCommand(body.Topology); err == nil { // a command that cannot be decoded is rejected and causes no events
			return e.prepareDefinition(s, command)
		}
	case *pb.MetaCommand_PutUser:
		old, existed := s.users[body.PutUser.GetName()]
		return func() { r.UserStored(old, existed, userFromProto(body.PutUser)) }
	case *pb.MetaCommand_DeleteUser:
		revoked := e.prepareRevocation(s.permissions.ofUser(body.DeleteUser), s.topics.ofUser(body.DeleteUser))
		return func() {
			revoked()
			r.UserDeleted(body.DeleteUser)
		}
	case *pb.MetaCommand_SetUserLimits:
		return func() { r.UserLimits(body.SetUserLimits.GetUser(), body.SetUserLimits.GetLimits()) }
	case *pb.MetaCommand_PutPermission:
		return func() { r.PermissionSet(permissionFromProto(body.PutPermission)) }
	case *pb.MetaCommand_DeletePermission:
		k := accessKey{user: body.DeletePermission.GetUser(), vhost: body.DeletePermission.GetVhost()}
		if _, exists := s.permissions.values[k]; exists {
			return func() { r.PermissionDeleted(k.user, k.vhost) }
		}
	case *pb.MetaCommand_PutTopicPermission:
		return func() { r.TopicPermissionSet(topicFromProto(body.PutTopicPermission)) }
	case *pb.MetaCommand_DeleteTopicPermission:
		p, before := body.DeleteTopicPermission, len(s.topics.values)
		return func() {
			if len(s.topics.values) < before {
				r.TopicPermissionsDeleted(p.GetUser(), p.GetVhost())
			}
		}
	}
	return func() {}
}

func (e *eventSource) prepareDefinition(s *state, c topology.Command) (applied func()) {
	defined := e.recorder.Command(s.topology, c)
	gone, ok := c.(topology.DeleteVHost)
	if !ok {
		return defined
	}
	revoked := e.prepareRevocation(s.permissions.ofVHost(gone.Name), s.topics.ofVHost(gone.Name))
	return func() {
		revoked()
		defined()
	}
}

// prepareRevocation takes the sorted keys of the permissions that will be deleted together with a user or a virtual host.
func (e *eventSource) prepareRevocation(permissions, topics []accessKey) (applied func()) {
	topics = slices.CompactFunc(topics, func(a, b accessKey) bool { return a.user == b.user && a.vhost == b.vhost })
	return func() {
		for _, k := range permissions {
			e.recorder.PermissionDeleted(k.user, k.vhost)
		}
		for _, k := range topics {
			e.recorder.TopicPermissionsDeleted(k.user, k.vhost)
		}
	}
}

// eventNodes implements events.Cluster.
type eventNodes struct{ s *state }

func (n eventNodes) Nodes() []string { return n.names(slices.Sorted(maps.Keys(n.s.nodes))...) }

func (n eventNodes) Place(q *topology.Queue) (leader string, members []string) {
	if g, replicated := n.s.groups[q.Group]; replicated {
		return n.s.nodes[g.Preferred].Name, n.names(g.Replicas...)
	}
	return n.s.nodes[q.Home].Name, n.names(q.Home)
}

func (n eventNodes) names(ids ...string) (names []string) {
	for _, id := range ids {
		names = append(names, n.s.nodes[id].Name)
	}
	return names
}
