package edge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/objectcache"
	"github.com/warrenmq/warren/internal/varint"
	pb "github.com/warrenmq/warren/proto"
)

// operateTimeout is the time limit for one attempt to move messages. It includes the wait for the destination queues.
const operateTimeout = 5 * time.Second

// Browse reads messages on the queue's leader without consuming them. It returns only messages that match filter, which the leader compiles
// with Config.Match. An empty filter matches all messages.
func (e *Edge) Browse(ctx context.Context, id queue.ID, b leader.Browse, filter string) (s leader.BrowsePage, err error) {
	r, err := e.call(ctx, id, &pb.CallRequest{Call: &pb.CallRequest_Browse{Browse: &pb.BrowseCall{
		After: b.After, Letters: b.Letters, Held: b.Held, Limit: uint32(b.Limit), Bytes: uint64(b.Bytes), Filter: filter,
	}}})
	if err != nil {
		return s, err
	}
	if r.Cause != "" {
		return s, fmt.Errorf("%w: %s", leader.ErrUnavailable, r.Cause)
	}
	s.Next = r.Next
	for _, m := range r.Browsed {
		seen, err := fromBrowsed(m)
		if err != nil {
			return s, err
		}
		s.Messages = append(s.Messages, seen)
	}
	return s, nil
}

// Operate drops or moves messages on the queue's leader. If a response is lost and the request is retried, the result omits
// the messages handled by the earlier attempt.
func (e *Edge) Operate(ctx context.Context, id queue.ID, o leader.Operation) (leader.Operated, error) {
	call := &pb.OperateCall{Numbers: o.Numbers, Letters: o.Letters}
	if d := o.To; d != nil {
		call.To = &pb.Destination{Queue: d.Queue, Exchange: d.Exchange, Key: d.Key, HasKey: d.HasKey, Back: d.Back, OriginalAddress: d.OriginalAddress}
	}
	r, interrupted, err := e.callCounting(ctx, id, &pb.CallRequest{Call: &pb.CallRequest_Operate{Operate: call}})
	if interrupted && err == nil {
		selected := uint64(len(slices.Compact(slices.Sorted(slices.Values(o.Numbers)))))
		if known := r.GetReady() + r.GetFailed(); known < selected {
			err = fmt.Errorf("%w: the request was interrupted: %d of %d messages are done, and the outcome of %d is unknown; browse the queue to see which remain",
				leader.ErrUnavailable, r.GetReady(), selected, selected-known)
		}
	}
	return leader.Operated{Done: r.GetReady(), Held: r.GetHeld(), Failed: r.GetFailed(), Cause: r.GetCause()}, err
}

func (e *Edge) browse(ctx context.Context, engine *leader.Engine, id queue.ID, call *pb.BrowseCall) (*pb.CallReply, error) {
	b := leader.Browse{After: call.After, Letters: call.Letters, Held: call.Held, Limit: int(call.Limit), Bytes: int(call.Bytes)}
	if call.Filter != "" {
		if e.cfg.Match == nil {
			return &pb.CallReply{}, errors.Join(leader.ErrUnavailable, errors.New("this node does not support message filters"))
		}
		var err error
		if b.Match, err = e.cfg.Match(call.Filter); err != nil {
			return &pb.CallReply{}, fmt.Errorf("filter: %w: %w", leader.ErrUnavailable, err)
		}
	}
	s, err := engine.Browse(ctx, id, b)
	if errors.Is(err, objectcache.ErrUnavailable) { // an outcome would lose the text, and the caller would retry until its deadline
		return &pb.CallReply{Cause: validText(err.Error())}, nil
	}
	reply := &pb.CallReply{Next: s.Next}
	for i := range s.Messages {
		reply.Browsed = append(reply.Browsed, toBrowsed(&s.Messages[i]))
	}
	return reply, err
}

func operate(ctx context.Context, engine *leader.Engine, id queue.ID, call *pb.OperateCall) (*pb.CallReply, error) {
	o := leader.Operation{Numbers: call.Numbers, Letters: call.Letters}
	if d := call.To; d != nil {
		o.To = &leader.Destination{Queue: d.Queue, Exchange: d.Exchange, Key: d.Key, HasKey: d.HasKey, Back: d.Back, OriginalAddress: d.OriginalAddress}
	}
	done, err := engine.Operate(ctx, id, o)
	return &pb.CallReply{Ready: done.Done, Held: done.Held, Failed: done.Failed, Cause: validText(done.Cause)}, err
}

func toBrowsed(m *leader.Browsed) *pb.Browsed {
	d := leader.Delivery{Seq: m.Seq, Redelivered: m.Redelivered, Returned: m.Returned, Failed: m.Failed, Message: m.Message}
	return &pb.Browsed{
		Number: m.Number, Held: m.Held, Consumer: m.Consumer, At: toTime(m.At), Deadline: toTime(m.Deadline), Priority: uint32(m.Priority),
		Reason: uint32(m.Reason), Died: toTime(m.Died), BodyBytes: uint64(m.BodyBytes), Delivery: appendDelivery(make([]byte, 0, deliverySize(&d)), &d),
	}
}

func fromBrowsed(m *pb.Browsed) (leader.Browsed, error) {
	r := reader{Reader: varint.NewReader(m.Delivery)}
	d, err := r.delivery()
	if err != nil {
		return leader.Browsed{}, err
	}
	return leader.Browsed{
		Item:   queue.Item{Seq: d.Seq, Returned: d.Returned, Failed: d.Failed, At: fromTime(m.At), Deadline: fromTime(m.Deadline), Priority: uint8(m.Priority)},
		Number: m.Number, Held: m.Held, Consumer: m.Consumer, Redelivered: d.Redelivered,
		Reason: queue.Reason(m.Reason), Died: fromTime(m.Died), BodyBytes: int(m.BodyBytes), Message: d.Message,
	}, nil
}

// toTime converts t to Unix nanoseconds. The zero time becomes 0.
func toTime(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

func fromTime(nanoseconds int64) time.Time {
	if nanoseconds == 0 {
		return time.Time{}
	}
	return time.Unix(0, nanoseconds)
}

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

// errOutcomeUnknown means that a scheduled message may or may not have been changed, because the leader's response was lost.
var errOutcomeUnknown = fmt.Errorf("%w: the request was interrupted and may have taken effect; list the scheduled messages", leader.ErrUnavailable)

// ChangeScheduled asks the queue's leader to cancel or reschedule messages, and returns the number affected. It needs cluster level 3. If a
// response is lost, the call retries and counts only what the retry did. If the retry finds no messages, the call returns an error, because
// the first attempt may have canceled them or made them due.
func (e *Edge) ChangeScheduled(ctx context.Context, id queue.ID, c leader.ScheduleChange) (count uint64, err error) {
	call := &pb.ChangeScheduledCall{MessageId: []byte(c.MessageID), First: c.Numbers.First, Last: c.Numbers.Last, Cancel: c.Cancel, Due: c.Due}
	request := &pb.CallRequest{Queue: uint64(id), Call: &pb.CallRequest_ChangeScheduled{ChangeScheduled: call}}
	interrupted := false
	for tries := 0; call.First <= call.Last; {
		t, ok := e.target(id)
		if !ok {
			return count, leader.ErrNoQueue
		}
		request.Group = t.Group
		reply, sent, err := e.tryChange(ctx, t, request)
		switch {
		case err == nil:
			count, call.First, call.Last = count+reply.Ready, reply.Next, reply.LastNumber
			continue
		case errors.Is(err, errHomeGone), errors.Is(err, leader.ErrNoQueue):
			return count, leader.ErrNoQueue
		}
		interrupted = interrupted || (sent && !hadNoEffect(err))
		tries++
		if !pause(ctx, tries) {
			return count, fmt.Errorf("queue %d: %w: %w", id, leader.ErrUnavailable, err)
		}
	}
	if interrupted && count == 0 {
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
