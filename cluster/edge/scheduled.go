package edge

import (
	"context"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	pb "github.com/warrenmq/warren/proto"
)

// ListScheduled asks a queue's leader for the queue's scheduled messages. It needs cluster level 3.
func (e *Edge) ListScheduled(ctx context.Context, id queue.ID, q leader.ScheduleQuery) (page leader.SchedulePage, err error) {
	r, err := e.call(ctx, id, &pb.CallRequest{Call: &pb.CallRequest_ListScheduled{ListScheduled: &pb.ListScheduledCall{
		AfterDue: q.After.Due, AfterNumber: q.After.Number, Limit: uint32(q.Limit), Bytes: uint32(q.Bytes),
	}}})
	if err != nil {
		return page, err
	}
	page.More = r.Next != 0
	for _, m := range r.Browsed {
		listed, err := fromBrowsed(m)
		if err != nil {
			return page, err
		}
		page.Messages = append(page.Messages, listed)
	}
	return page, nil
}

// errOutcomeUnknown means that a scheduled message may or may not have been canceled, because the leader's response was lost.
var errOutcomeUnknown = fmt.Errorf("%w: the request was interrupted, and the message is no longer scheduled; it was either canceled or released",
	leader.ErrUnavailable)

// ChangeScheduled asks the queue's leader to cancel or reschedule messages, and returns the number affected. It needs cluster level 3. If a
// response is lost, the call retries and counts only what the retry did. If a retried cancellation finds no messages, the call returns an
// error, because the messages may have been either canceled by the first attempt or already released.
func (e *Edge) ChangeScheduled(ctx context.Context, id queue.ID, c leader.ScheduleChange) (count uint64, err error) {
	t, ok := e.target(id)
	if !ok {
		return 0, leader.ErrNoQueue
	}
	call := &pb.ChangeScheduledCall{MessageId: []byte(c.MessageID), First: c.Numbers.First, Last: c.Numbers.Last, Cancel: c.Cancel, Due: c.Due}
	request := &pb.CallRequest{Group: t.Group, Queue: uint64(id), Call: &pb.CallRequest_ChangeScheduled{ChangeScheduled: call}}
	interrupted := false
	for tries := 0; call.First <= call.Last; {
		reply, sent, err := e.tryChange(ctx, t, request)
		switch {
		case err == nil:
			count, call.First, call.Last = count+reply.Ready, reply.Next, reply.LastNumber
			continue
		case errors.Is(err, errHomeGone), errors.Is(err, leader.ErrNoQueue):
			return count, leader.ErrNoQueue
		}
		interrupted = interrupted || (sent && !errors.Is(err, leader.ErrNotLeading))
		tries++
		if !pause(ctx, tries) {
			return count, fmt.Errorf("queue %d: %w: %w", id, leader.ErrUnavailable, err)
		}
	}
	if interrupted && c.Cancel && count == 0 {
		return 0, errOutcomeUnknown
	}
	return count, nil
}

// tryChange makes one attempt at a ChangeScheduled request. "sent" is false if the request definitely did not reach a leader.
func (e *Edge) tryChange(ctx context.Context, t Target, r *pb.CallRequest) (reply *pb.CallReply, sent bool, err error) {
	finding, cancel := context.WithTimeout(ctx, tryTimeout)
	defer cancel()
	if _, err := e.leaderOf(finding, t); err != nil {
		return nil, false, err
	}
	if reply, err = e.try(ctx, t, r); err == nil && reply.Outcome.GetCode() != 0 {
		err = fromOutcome(reply.Outcome)
	}
	return reply, true, err
}

func listScheduled(ctx context.Context, engine *leader.Engine, id queue.ID, call *pb.ListScheduledCall) (*pb.CallReply, error) {
	after := queue.ScheduleKey{Due: call.AfterDue, Number: call.AfterNumber}
	page, err := engine.ListScheduled(ctx, id, leader.ScheduleQuery{After: after, Limit: int(call.Limit), Bytes: int(call.Bytes)})
	reply := &pb.CallReply{}
	for i := range page.Messages {
		reply.Browsed = append(reply.Browsed, toBrowsed(&page.Messages[i]))
		if page.More {
			reply.Next = page.Messages[i].Number
		}
	}
	return reply, err
}

func changeScheduled(ctx context.Context, engine *leader.Engine, id queue.ID, call *pb.ChangeScheduledCall) (*pb.CallReply, error) {
	done, err := engine.ChangeScheduled(ctx, id, leader.ScheduleChange{
		MessageID: string(call.MessageId), Numbers: queue.Range{First: call.First, Last: call.Last}, Cancel: call.Cancel, Due: call.Due,
	})
	return &pb.CallReply{Ready: done.Count, Next: done.Rest.First, LastNumber: done.Rest.Last}, err
}
