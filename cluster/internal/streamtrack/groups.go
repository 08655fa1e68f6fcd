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
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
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

// reportTimeout limits one attempt to report, so that there is time for another one before the leader evicts this node.
const reportTimeout = time.Second

// reporter reports this node's members to the leader of one queue group, and passes the leader's decisions on to them.
type reporter struct {
	groups *Groups
	group  uint64
	wake   chan struct{}

	mu      sync.Mutex
	members streamgroup.Members
	handles map[uint64]*membership
	shares  shares // counts the handles
	lastID  uint64
	running bool
}

func (r *reporter) add(handle *membership, m streamgroup.Member) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.running {
		r.running = r.groups.workers.start(r.run)
	}
	if !r.running {
		return errStopping
	}
	if !r.shares.take(handle.vhost, streamgroup.MaxNodeMembers) {
		return errNodeFull
	}
	r.lastID++
	m.ID = r.lastID
	handle.id, handle.local = m.ID, r.members.Add(m)
	if handle.local == nil {
		r.shares.release(handle.vhost)
		return errNodeFull
	}
	r.handles[m.ID] = handle
	wait.Signal(r.wake)
	return nil
}

// run reports until it has sent a report without members. If that one fails, the leader evicts the former members by itself.
func (r *reporter) run(ctx context.Context) {
	for {
		reported, err := r.report(ctx)
		if err != nil && ctx.Err() == nil {
			r.groups.client.cfg.Logger.Debug("cannot report single active consumers to their leader; retrying", "group", r.group, "error", err)
		}
		r.mu.Lock()
		events, interval := r.members.Resign(time.Now()), r.members.Interval()
		running := ctx.Err() == nil && (reported > 0 || r.members.Len() > 0)
		r.running = running
		r.mu.Unlock()
		if !running {
			return
		}
		r.dispatch(events)
		if err != nil { // the attempts have had pauses between them
			continue
		}
		select {
		case <-ctx.Done():
		case <-r.wake:
		case <-tick.Next(interval):
		}
	}
}

// report sends one report, and returns the number of its members.
func (r *reporter) report(ctx context.Context) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, leader.LeaseDuration)
	defer cancel()
	c := r.groups.client
	var report streamgroup.Report
	reply, err := c.call(ctx, r.group, reportTimeout, func() *pb.TrackingRequest {
		r.mu.Lock()
		select {
		case <-r.wake: // this report has the change
		default:
		}
		report = r.members.Report(time.Now(), c.numbers.Add(1))
		r.mu.Unlock()
		return toReport(report)
	})
	if err != nil {
		return len(report.Members), err
	}
	decisions := make([]streamgroup.Decision, len(reply.Decisions))
	for i, d := range reply.Decisions {
		decisions[i] = streamgroup.Decision{Verdict: streamgroup.Verdict(d.Verdict), Since: d.Since}
	}
	r.mu.Lock()
	events := r.members.Apply(time.Now(), report.Number, decisions)
	r.mu.Unlock()
	r.dispatch(events)
	return len(report.Members), nil
}

func toReport(r streamgroup.Report) *pb.TrackingRequest {
	report := &pb.TrackingReport{Number: r.Number, Members: xslices.Map(r.Members, toMember)}
	return &pb.TrackingRequest{Request: &pb.TrackingRequest_Report{Report: report}}
}

// dispatch passes events to the members. It holds no lock while it calls them.
func (r *reporter) dispatch(events []streamgroup.Event) {
	for _, e := range events {
		r.mu.Lock()
		m := r.handles[e.ID]
		present := m != nil && !m.left
		if present {
			m.notify()
		}
		r.mu.Unlock()
		if !present {
			continue
		}
		switch e.Kind {
		case streamgroup.Admitted:
			m.admitted <- nil
		case streamgroup.Conflicted:
			m.admitted <- errConflict
		case streamgroup.Overflowed:
			m.admitted <- errGroupFull
		case streamgroup.Activated, streamgroup.Deactivated:
			m.changed(e.Kind == streamgroup.Activated)
		}
	}
}
