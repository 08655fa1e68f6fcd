package streamtrack

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamgroup"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

var errTakingOver = errors.New("the new leader does not know all members yet")

// elections is a leader's access to its coordinator.
type elections struct {
	wake func(nodes []string) // must not block

	mu          sync.Mutex
	coordinator *streamgroup.Coordinator
}

// unlock ends a use of the coordinator, and wakes the nodes that have a part in a handover.
func (e *elections) unlock() {
	due := e.coordinator.Due(time.Now())
	e.mu.Unlock()
	e.wake(due)
}

func (e *elections) report(from leader.EdgeID, r *pb.TrackingReport) ([]*pb.TrackingDecision, error) {
	if len(r.GetMembers()) > streamgroup.MaxNodeMembers {
		return nil, fmt.Errorf("report has %d members, but the limit is %d", len(r.Members), streamgroup.MaxNodeMembers)
	}
	report := streamgroup.Report{Number: r.GetNumber(), Members: xslices.Map(r.GetMembers(), fromMember)}
	e.mu.Lock()
	decisions, ok := e.coordinator.Handle(time.Now(), from, report)
	e.unlock()
	if !ok {
		return nil, errOvertaken
	}
	return xslices.Map(decisions, func(d streamgroup.Decision) *pb.TrackingDecision {
		return &pb.TrackingDecision{Verdict: uint32(d.Verdict), Since: d.Since}
	}), nil
}

func (e *elections) list(q queue.ID) (members []*pb.TrackingMember, _ error) {
	e.mu.Lock()
	defer e.unlock()
	now := time.Now()
	if e.coordinator.TakingOver(now, q) {
		return nil, errTakingOver
	}
	for _, listed := range e.coordinator.List(now, q) {
		m := toMember(listed.Member)
		m.Node = listed.Node
		members = append(members, m)
	}
	return members, nil
}

func (e *elections) activate(key streamgroup.Key) (found bool, _ error) {
	e.mu.Lock()
	defer e.unlock()
	now := time.Now()
	if e.coordinator.TakingOver(now, key.Queue) {
		return false, errTakingOver
	}
	return e.coordinator.Activate(now, key), nil
}

func toMember(m streamgroup.Member) *pb.TrackingMember {
	return &pb.TrackingMember{
		Id: m.ID, Queue: uint64(m.Group.Queue), Group: []byte(m.Group.Name), SuperStream: []byte(m.SuperStream), Partition: uint32(m.Partition),
		Connection: []byte(m.Connection), Subscription: uint32(m.Subscription), Since: m.Since, State: uint32(m.State), LeaseLeft: int64(m.LeaseLeft),
	}
}

func fromMember(m *pb.TrackingMember) streamgroup.Member {
	return streamgroup.Member{
		ID: m.Id, Group: streamgroup.Key{Queue: queue.ID(m.Queue), Name: string(m.Group)},
		SuperStream: string(m.SuperStream), Partition: int(min(m.Partition, math.MaxInt32)),
		Connection: string(m.Connection), Subscription: uint8(m.Subscription),
		Since: m.Since, State: streamgroup.State(m.State), LeaseLeft: time.Duration(m.LeaseLeft),
	}
}
