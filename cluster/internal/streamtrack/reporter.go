package streamtrack

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/cluster/internal/streamgroup"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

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
	report := &pb.TrackingReport{Number: r.Number, Members: make([]*pb.TrackingMember, len(r.Members))}
	for i := range r.Members {
		report.Members[i] = toMember(&r.Members[i])
	}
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
