package streamtrack

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamgroup"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// maxLabel limits a super stream's name and a connection's name in a report. A longer connection name is truncated.
const maxLabel = 255

var (
	errNodeFull = fmt.Errorf("%w: the virtual host has its share of the %d single active consumers per node and queue group",
		leader.ErrStreamLimit, streamgroup.MaxNodeMembers)
	errGroupFull = fmt.Errorf("%w: a consumer group has at most %d members", leader.ErrStreamLimit, streamgroup.MaxGroupMembers)
	errConflict  = fmt.Errorf("%w: the group's members name a different super stream or partition", leader.ErrExclusive)
)

// Groups implements core.StreamGroups.
type Groups struct {
	client  *client
	stores  *stores
	workers *workers

	mu        sync.Mutex
	reporters map[uint64]*reporter // by queue group; an entry stays, but its goroutine runs only while there are members
}

// Join returns when the stream's leader has admitted the member.
func (g *Groups) Join(ctx context.Context, q queue.ID, m leader.GroupMember) (leader.GroupMembership, error) {
	if m.Group == "" || len(m.Group) > queue.MaxStreamName || len(m.SuperStream) > maxLabel {
		return nil, errName
	}
	group, err := g.client.groupOf(q)
	if err != nil {
		return nil, err
	}
	// The next leader must find the stream in its log, or it would not wait for this member's lease to end.
	if err := g.client.cfg.Create(ctx, q); err != nil {
		return nil, err
	}
	r := g.reporter(group)
	joined := &membership{reporter: r, queue: q, vhost: g.client.cfg.VHost(q), changed: m.Changed, admitted: make(chan error, 1)}
	err = r.add(joined, streamgroup.Member{
		Group: streamgroup.Key{Queue: q, Name: m.Group}, SuperStream: m.SuperStream, Partition: max(m.Partition, 0),
		Connection: m.Connection[:min(len(m.Connection), maxLabel)], Subscription: m.Subscription, Since: g.client.cfg.Clock.Now().UnixNano(),
	})
	if err != nil {
		return nil, err
	}
	select {
	case err = <-joined.admitted:
	case <-ctx.Done():
		err = errors.Join(leader.ErrUnavailable, ctx.Err())
	}
	if err != nil {
		joined.Leave()
		return nil, err
	}
	return joined, nil
}

func (g *Groups) reporter(group uint64) *reporter {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.reporters[group] == nil {
		g.reporters[group] = &reporter{groups: g, group: group, wake: make(chan struct{}, 1), handles: make(map[uint64]*membership)}
	}
	return g.reporters[group]
}

// Members lists the members of all groups of a stream, oldest first. After a leader change, it waits until all nodes could report.
func (g *Groups) Members(ctx context.Context, q queue.ID) (list []leader.GroupMemberInfo, _ error) {
	reply, err := g.client.query(ctx, q, queryTimeout, &pb.TrackingRequest{Request: &pb.TrackingRequest_Members{Members: true}})
	for _, listed := range reply.GetMembers() {
		m := fromMember(listed)
		list = append(list, leader.GroupMemberInfo{
			Group: m.Group.Name, SuperStream: m.SuperStream, Partition: m.Partition, Node: g.client.cfg.NodeName(listed.Node),
			Connection: m.Connection, Subscription: m.Subscription, Since: time.Unix(0, m.Since), Active: m.State == streamgroup.Active,
		})
	}
	return list, err
}

// Activate repeats the election in a group. It fails with leader.ErrNoConsumerGroup if the group has no members.
func (g *Groups) Activate(ctx context.Context, q queue.ID, group string) error {
	reply, err := g.client.query(ctx, q, queryTimeout, &pb.TrackingRequest{Request: &pb.TrackingRequest_Activate{Activate: []byte(group)}})
	if err == nil && !reply.Found {
		return leader.ErrNoConsumerGroup
	}
	return err
}

// membership implements leader.GroupMembership.
type membership struct {
	reporter *reporter
	queue    queue.ID
	vhost    string
	changed  func(active bool)
	admitted chan error

	// Guarded by reporter.mu.
	id        uint64
	local     *streamgroup.Local
	waiting   chan struct{} // returned by MayDeliver; nil if no caller waits
	releasing bool          // Deactivated is waiting for stores
	left      bool
}

func (m *membership) MayDeliver() (ok bool, changed <-chan struct{}) {
	m.reporter.mu.Lock()
	defer m.reporter.mu.Unlock()
	if m.local.MayDeliver(time.Now()) {
		return true, nil
	}
	if m.waiting == nil {
		m.waiting = make(chan struct{})
	}
	return false, m.waiting
}

// notify wakes the callers of MayDeliver. The caller holds reporter.mu.
func (m *membership) notify() {
	if m.waiting != nil {
		close(m.waiting)
		m.waiting = nil
	}
}

// Deactivated waits for this node's stores in the background, so that the successor reads the member's last offset.
func (m *membership) Deactivated() {
	r := m.reporter
	r.mu.Lock()
	repeated := m.releasing
	m.releasing = true
	r.mu.Unlock()
	if repeated {
		return
	}
	r.groups.stores.after(m.queue, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		m.releasing = false
		m.local.Release()
		wait.Signal(r.wake)
	})
}

// Leave waits for this node's stores in the background, like Deactivated.
func (m *membership) Leave() {
	r := m.reporter
	r.mu.Lock()
	repeated := m.left
	m.left = true
	m.local.Stop()
	m.notify()
	r.mu.Unlock()
	if repeated {
		return
	}
	r.groups.stores.after(m.queue, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.members.Remove(m.local)
		delete(r.handles, m.id)
		r.shares.release(m.vhost)
		wait.Signal(r.wake)
	})
}
