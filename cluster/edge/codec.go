package edge

import (
	"cmp"
	"encoding/binary"
	"errors"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/varint"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

// Deliveries are sent as one byte string, so that an edge can decode them without copying the bodies:
//
//	delivery: uvarint seq, flags, uvarint returned, uvarint failed, [extensions], exchange, routing key, properties, body
//	flags: 1 = redelivered, 2 = has extensions, 4 = was dead-lettered, 8 = unique job, 16 = max-unacked applies
//
// Strings and byte slices have a uvarint length prefix. Extensions require cluster level 2, which guarantees that every node can decode
// them. Older releases ignore flag 4, and flags 8 and 16 need level 6.
const (
	flagRedelivered  = 1
	flagExtensions   = 2
	flagDeadLettered = 4
	flagUniqueJob    = 8
	flagLimited      = 16
)

var errDeliveries = errors.New("malformed batch of deliveries from the queue leader")

func appendDelivery(dst []byte, d *leader.Delivery) []byte {
	return append(appendDeliveryHead(dst, d), d.Message.Body...)
}

// appendDeliveryHead appends an encoded delivery, except for the body bytes.
func appendDeliveryHead(dst []byte, d *leader.Delivery) []byte {
	dst = binary.AppendUvarint(dst, d.Seq)
	var flags byte
	if d.Redelivered {
		flags |= flagRedelivered
	}
	if len(d.Message.Extensions) > 0 {
		flags |= flagExtensions
	}
	if d.Message.Died {
		flags |= flagDeadLettered
	}
	if d.UniqueJob {
		flags |= flagUniqueJob
	}
	if d.UnackedLimited {
		flags |= flagLimited
	}
	dst = append(dst, flags)
	dst = binary.AppendUvarint(dst, uint64(d.Returned))
	dst = binary.AppendUvarint(dst, uint64(d.Failed))
	if flags&flagExtensions != 0 {
		dst = protowire.AppendBytes(dst, d.Message.Extensions)
	}
	dst = varint.AppendString(dst, d.Message.Exchange)
	dst = varint.AppendString(dst, d.Message.RoutingKey)
	dst = binary.AppendUvarint(dst, uint64(len(d.Message.Properties)))
	dst = append(dst, d.Message.Properties...)
	return binary.AppendUvarint(dst, uint64(len(d.Message.Body)))
}

// deliverySize returns exactly how many bytes appendDelivery appends.
func deliverySize(d *leader.Delivery) int {
	m := &d.Message
	extensions := 0
	if len(m.Extensions) > 0 {
		extensions = protowire.SizeBytes(len(m.Extensions))
	}
	return extensions + protowire.SizeVarint(d.Seq) + 1 + protowire.SizeVarint(uint64(d.Returned)) + protowire.SizeVarint(uint64(d.Failed)) +
		protowire.SizeBytes(len(m.Exchange)) + protowire.SizeBytes(len(m.RoutingKey)) +
		protowire.SizeBytes(len(m.Properties)) + protowire.SizeBytes(len(m.Body))
}

// reader decodes deliveries. It reuses the strings of repeated names.
type reader struct {
	varint.Reader
	exchange, key string
}

func intern(last *string, b []byte) string {
	if *last != string(b) {
		*last = string(b)
	}
	return *last
}

func (r *reader) delivery() (d leader.Delivery, err error) {
	d.Seq = r.Uvarint()
	flags := r.Byte()
	d.Redelivered, d.UniqueJob, d.UnackedLimited = flags&flagRedelivered != 0, flags&flagUniqueJob != 0, flags&flagLimited != 0
	d.Returned, d.Failed = r.Uvarint32(), r.Uvarint32()
	var extensions queue.Extensions
	if flags&flagExtensions != 0 {
		if extensions = r.Bytes(); len(extensions) == 0 {
			return d, errDeliveries
		}
	}
	exchange, key, properties, body := r.Bytes(), r.Bytes(), r.Bytes(), r.Bytes()
	if r.Failed() {
		return d, errDeliveries
	}
	d.Message = queue.Message{
		Exchange:   intern(&r.exchange, exchange),
		RoutingKey: intern(&r.key, key),
		Properties: properties,
		Body:       body,
		Extensions: extensions,
		TTL:        queue.NoTTL,
		Died:       flags&flagDeadLettered != 0,
	}
	return d, nil
}

// maxExpectedDeliveries limits the list that decodeDeliveries allocates in advance.
const maxExpectedDeliveries = 1024

// decodeDeliveries decodes b. The deliveries alias b.
func decodeDeliveries(b []byte) ([]leader.Delivery, error) {
	r := reader{Reader: varint.NewReader(b)}
	var list []leader.Delivery
	for r.Len() > 0 {
		d, err := r.delivery()
		if err != nil {
			return nil, err
		}
		if list == nil { // estimate the capacity from the size of the first delivery
			first := len(b) - r.Len()
			list = make([]leader.Delivery, 0, min((len(b)+first-1)/first, maxExpectedDeliveries))
		}
		list = append(list, d)
	}
	return list, nil
}

// outcomes maps wire codes to the errors of broker/leader.
var outcomes = []error{
	1:  leader.ErrNoQueue,
	2:  leader.ErrExclusive,
	3:  leader.ErrUnavailable,
	4:  leader.ErrNotLeading,
	5:  leader.ErrInUse,
	6:  leader.ErrNotEmpty,
	7:  leader.ErrSingleActive,
	8:  leader.ErrStream,
	9:  leader.ErrDeleting,
	10: leader.ErrFilterWithGroups,
	11: leader.ErrFrozen,
	12: leader.ErrRelocated,
}

func toOutcome(err error) *pb.Outcome {
	if err == nil {
		return &pb.Outcome{}
	}
	for code, known := range outcomes {
		if known != nil && errors.Is(err, known) {
			return &pb.Outcome{Code: uint32(code), Text: validText(err.Error())}
		}
	}
	return &pb.Outcome{Code: 3, Text: validText(err.Error())}
}

func fromOutcome(o *pb.Outcome) error {
	switch {
	case o == nil || o.Code == 0:
		return nil
	case int(o.Code) < len(outcomes):
		return outcomes[o.Code]
	}
	return errors.Join(leader.ErrUnavailable, errors.New(o.Text))
}

func toSpans(rs []leader.Span) []*pb.Span {
	return xslices.Map(rs, func(r leader.Span) *pb.Span { return &pb.Span{First: r.First, Last: r.Last, Returned: r.Returned} })
}

func fromSpans(rs []*pb.Span) []leader.Span {
	return xslices.Map(rs, func(r *pb.Span) leader.Span { return leader.Span{First: r.First, Last: r.Last, Returned: r.Returned} })
}

// refinedAnswer returns the wire code of an outcome that older releases do not know, or 0 if they know it. The code is sent along with
// a.Basic(), the fallback outcome that those releases use.
func refinedAnswer(a leader.Outcome) uint32 {
	if a == a.Basic() {
		return 0
	}
	return uint32(a)
}

func toModification(m *leader.Modification) *pb.Modification {
	if m == nil {
		return nil
	}
	return &pb.Modification{Annotations: m.Annotations, NotBefore: m.NotBefore}
}

func fromModification(m *pb.Modification) *leader.Modification {
	if m == nil {
		return nil
	}
	return &leader.Modification{Annotations: m.Annotations, NotBefore: m.NotBefore}
}

func toConsumer(c leader.Consumer) *pb.Consumer {
	p := &pb.Consumer{
		Tag: c.Tag, NoAck: c.NoAck, Exclusive: c.Exclusive, Priority: c.Priority,
		Messages: int64(c.Messages), Bytes: c.Bytes, Filter: c.Filter, Browse: c.Browse, Direct: c.Direct, SkipsSeen: c.SkipsSeen,
	}
	if f := c.StreamFilter; f != nil {
		p.StreamFilter = &pb.StreamFilter{Unfiltered: f.Unfiltered}
		for _, v := range f.Values {
			p.StreamFilter.Values = append(p.StreamFilter.Values, []byte(v))
		}
	}
	p.Since = toTime(c.Since)
	p.From, p.FromSeq = uint32(c.Start.From), c.Start.Seq
	if c.Start.From == leader.FromTime {
		p.FromTime = c.Start.At.UnixNano()
	}
	return p
}

func fromConsumer(c *pb.Consumer) leader.Consumer {
	l := leader.Consumer{
		Tag: c.GetTag(), NoAck: c.GetNoAck(), Exclusive: c.GetExclusive(), Priority: c.GetPriority(),
		Messages: int(c.GetMessages()), Bytes: c.GetBytes(), Filter: c.GetFilter(), Browse: c.GetBrowse(), Direct: c.GetDirect(), SkipsSeen: c.GetSkipsSeen(),
	}
	if f := c.GetStreamFilter(); f != nil {
		l.StreamFilter = &filter.Stream{Unfiltered: f.Unfiltered}
		for _, v := range f.Values {
			l.StreamFilter.Values = append(l.StreamFilter.Values, string(v))
		}
	}
	l.Since = fromTime(c.GetSince())
	l.Start = leader.Start{From: leader.From(c.GetFrom()), Seq: c.GetFromSeq()}
	if l.Start.From == leader.FromTime {
		l.Start.At = time.Unix(0, c.GetFromTime())
	}
	return l
}

// pingSub is a subscription number that no consumer uses. A Ping is sent as a Cancel of this subscription, and the Cancelled response
// serves as the Pong. Leaders on releases that predate pings therefore answer them too.
const pingSub = 0

// toRequest converts a request of broker/leader to its wire form. fromRequest is its inverse.
func toRequest(r leader.Request) *pb.ConsumeRequest {
	switch r := r.(type) {
	case leader.Subscribe:
		return &pb.ConsumeRequest{Request: &pb.ConsumeRequest_Subscribe{Subscribe: &pb.Subscribe{
			Sub: r.Sub, Queue: uint64(r.Queue), Consumer: toConsumer(r.Consumer)}}}
	case leader.Resume:
		return &pb.ConsumeRequest{Request: &pb.ConsumeRequest_Resume{Resume: &pb.Resume{
			Sub: r.Sub, Queue: uint64(r.Queue), Consumer: toConsumer(r.Consumer), Cancelled: r.Cancelled, Held: toSpans(r.Held), Get: r.Get, Active: r.Active,
			HistoryTerm: r.History.Term, HistoryBegan: r.History.Began, HistoryIndex: r.History.Index, Foreign: r.Foreign}}}
	case leader.Resumed:
		return &pb.ConsumeRequest{Request: &pb.ConsumeRequest_Resumed{Resumed: &pb.Resumed{}}}
	case leader.Get:
		return &pb.ConsumeRequest{Request: &pb.ConsumeRequest_Get{Get: &pb.Get{Sub: r.Sub, Queue: uint64(r.Queue), NoAck: r.NoAck, RateWait: int64(r.RateWait)}}}
	case leader.Settle:
		return &pb.ConsumeRequest{Request: &pb.ConsumeRequest_Settle{Settle: &pb.Settle{
			Sub: r.Sub, Queue: uint64(r.Queue), Number: r.Number, Answer: uint32(r.Answer.Basic()), RefinedAnswer: refinedAnswer(r.Answer),
			Spans: toSpans(r.Spans), Modification: toModification(r.Modification), MaxDelay: int64(r.MaxDelay)}}}
	case leader.Drain:
		return &pb.ConsumeRequest{Request: &pb.ConsumeRequest_Drain{Drain: &pb.Drain{Sub: r.Sub, KeepCredit: r.KeepCredit}}}
	case leader.Progress:
		return &pb.ConsumeRequest{Request: &pb.ConsumeRequest_Progress{Progress: &pb.ReadProgress{
			Sub: r.Sub, Next: r.Next, Delivered: uint64(r.Delivered), Acked: uint64(r.Acked)}}}
	case leader.Credit:
		return &pb.ConsumeRequest{Request: &pb.ConsumeRequest_Credit{Credit: &pb.Credit{Sub: r.Sub, Messages: int64(r.Messages), Bytes: r.Bytes}}}
	case leader.Cancel:
		return &pb.ConsumeRequest{Request: &pb.ConsumeRequest_Cancel{Cancel: &pb.Cancel{Sub: r.Sub, Closing: r.Closing}}}
	case leader.Window:
		return &pb.ConsumeRequest{Request: &pb.ConsumeRequest_Window{Window: &pb.DeliveryWindow{Received: r.Received, Bytes: r.Bytes}}}
	case leader.Reserved:
		return &pb.ConsumeRequest{Request: &pb.ConsumeRequest_MemoryReserved{MemoryReserved: &pb.MemoryReserved{Id: r.ID, Bytes: r.Bytes}}}
	case leader.Ping:
		return toRequest(leader.Cancel{Sub: pingSub})
	case leader.Release:
		return &pb.ConsumeRequest{Request: &pb.ConsumeRequest_Release{Release: &pb.Release{Sub: r.Sub}}}
	}
	panic("edge: unknown request type")
}

func fromRequest(r *pb.ConsumeRequest) (leader.Request, bool) {
	switch r := r.GetRequest().(type) {
	case *pb.ConsumeRequest_Subscribe:
		return leader.Subscribe{Sub: r.Subscribe.Sub, Queue: queue.ID(r.Subscribe.Queue), Consumer: fromConsumer(r.Subscribe.Consumer)}, true
	case *pb.ConsumeRequest_Resume:
		return leader.Resume{Sub: r.Resume.Sub, Queue: queue.ID(r.Resume.Queue), Consumer: fromConsumer(r.Resume.Consumer),
			Cancelled: r.Resume.Cancelled, Held: fromSpans(r.Resume.Held), Get: r.Resume.Get, Active: r.Resume.Active, Foreign: r.Resume.Foreign,
			History: lineage.Point{Term: r.Resume.HistoryTerm, Began: r.Resume.HistoryBegan, Index: r.Resume.HistoryIndex}}, true
	case *pb.ConsumeRequest_Resumed:
		return leader.Resumed{}, true
	case *pb.ConsumeRequest_Get:
		return leader.Get{Sub: r.Get.Sub, Queue: queue.ID(r.Get.Queue), NoAck: r.Get.NoAck, RateWait: time.Duration(r.Get.RateWait)}, true
	case *pb.ConsumeRequest_Settle:
		return leader.Settle{Sub: r.Settle.Sub, Queue: queue.ID(r.Settle.Queue), Number: r.Settle.Number,
			Answer: leader.Outcome(cmp.Or(r.Settle.RefinedAnswer, r.Settle.Answer)), Spans: fromSpans(r.Settle.Spans),
			Modification: fromModification(r.Settle.Modification), MaxDelay: time.Duration(r.Settle.MaxDelay)}, true
	case *pb.ConsumeRequest_Drain:
		return leader.Drain{Sub: r.Drain.Sub, KeepCredit: r.Drain.KeepCredit}, true
	case *pb.ConsumeRequest_Progress:
		return leader.Progress{Sub: r.Progress.GetSub(), Next: r.Progress.GetNext(),
			Delivered: int(r.Progress.GetDelivered()), Acked: int(r.Progress.GetAcked())}, true
	case *pb.ConsumeRequest_Credit:
		return leader.Credit{Sub: r.Credit.Sub, Messages: int(r.Credit.Messages), Bytes: r.Credit.Bytes}, true
	case *pb.ConsumeRequest_Cancel:
		if r.Cancel.Sub == pingSub {
			return leader.Ping{}, true
		}
		return leader.Cancel{Sub: r.Cancel.Sub, Closing: r.Cancel.Closing}, true
	case *pb.ConsumeRequest_Window:
		return leader.Window{Received: r.Window.GetReceived(), Bytes: r.Window.GetBytes()}, true
	case *pb.ConsumeRequest_MemoryReserved:
		return leader.Reserved{ID: r.MemoryReserved.GetId(), Bytes: r.MemoryReserved.GetBytes()}, true
	case *pb.ConsumeRequest_Release:
		return leader.Release{Sub: r.Release.Sub}, true
	}
	return nil, false
}

// toEvent encodes an event of broker/leader. Deliveries are encoded by frameDeliveries instead.
func toEvent(term uint64, ev leader.Event) *pb.ConsumeEvent {
	switch ev := ev.(type) {
	case leader.Subscribed:
		return &pb.ConsumeEvent{Term: term, Sub: ev.Sub, Event: &pb.ConsumeEvent_Subscribed{
			Subscribed: &pb.Subscribed{Outcome: toOutcome(ev.Err), Active: ev.Active, Next: ev.Next}}}
	case leader.Got:
		got := &pb.GotMessage{Outcome: toOutcome(ev.Err), Remaining: ev.Remaining}
		if ev.OK {
			got.Delivery = appendDelivery(nil, &ev.Delivery)
		}
		return &pb.ConsumeEvent{Term: term, Sub: ev.Sub, Event: &pb.ConsumeEvent_Got{Got: got}}
	case leader.Cancelled:
		return &pb.ConsumeEvent{Term: term, Sub: ev.Sub, Event: &pb.ConsumeEvent_Cancelled{Cancelled: toOutcome(ev.Err)}}
	case leader.Pong:
		if !ev.Leased {
			return toEvent(term, leader.Cancelled{Sub: pingSub, Err: leader.ErrNotLeading})
		}
		return toEvent(term, leader.Cancelled{Sub: pingSub})
	case leader.Active:
		return &pb.ConsumeEvent{Term: term, Sub: ev.Sub, Event: &pb.ConsumeEvent_Active{Active: ev.Active}}
	case leader.Reserve:
		return &pb.ConsumeEvent{Term: term, Sub: ev.Sub, Event: &pb.ConsumeEvent_ReserveMemory{
			ReserveMemory: &pb.ReserveMemory{Id: ev.ID, Least: ev.Least, Most: ev.Most}}}
	case leader.Position:
		return &pb.ConsumeEvent{Term: term, Sub: ev.Sub, Event: &pb.ConsumeEvent_Position{Position: ev.Next}}
	case leader.Drained:
		return &pb.ConsumeEvent{Term: term, Sub: ev.Sub, Event: &pb.ConsumeEvent_Drained{Drained: &pb.Drained{Unused: int64(ev.Unused), Ready: ev.Ready}}}
	case leader.StreamStatus:
		return &pb.ConsumeEvent{Term: term, Event: &pb.ConsumeEvent_StreamStatus{
			StreamStatus: &pb.StreamStatus{Queue: uint64(ev.Queue), Next: ev.Next, Paused: ev.Paused, CommitIndex: ev.CommitIndex}}}
	case leader.Settled:
		return &pb.ConsumeEvent{Term: term, Event: &pb.ConsumeEvent_Settled{Settled: ev.Number}}
	}
	panic("edge: unknown event type")
}

// withHistory adds a position to an event.
func withHistory(e *pb.ConsumeEvent, p lineage.Point) *pb.ConsumeEvent {
	e.HistoryTerm, e.HistoryBegan, e.HistoryIndex = p.Term, p.Began, p.Index
	return e
}

func historyOf(e *pb.ConsumeEvent) lineage.Point {
	return lineage.Point{Term: e.HistoryTerm, Began: e.HistoryBegan, Index: e.HistoryIndex}
}

func fromEvent(e *pb.ConsumeEvent) (leader.Event, error) {
	switch ev := e.GetEvent().(type) {
	case *pb.ConsumeEvent_Deliveries:
		list, err := decodeDeliveries(ev.Deliveries)
		return leader.Deliveries{Sub: e.Sub, List: list}, err
	case *pb.ConsumeEvent_Subscribed:
		return leader.Subscribed{Sub: e.Sub, Active: ev.Subscribed.GetActive(), Next: ev.Subscribed.GetNext(), Err: fromOutcome(ev.Subscribed.GetOutcome())}, nil
	case *pb.ConsumeEvent_Got:
		got := leader.Got{Sub: e.Sub, Remaining: ev.Got.Remaining, Err: fromOutcome(ev.Got.Outcome)}
		if len(ev.Got.Delivery) == 0 {
			return got, nil
		}
		list, err := decodeDeliveries(ev.Got.Delivery)
		if err != nil {
			return got, err
		}
		got.OK, got.Delivery = true, list[0]
		return got, nil
	case *pb.ConsumeEvent_Cancelled:
		if e.Sub == pingSub {
			return leader.Pong{Leased: fromOutcome(ev.Cancelled) == nil}, nil
		}
		return leader.Cancelled{Sub: e.Sub, Err: fromOutcome(ev.Cancelled)}, nil
	case *pb.ConsumeEvent_Active:
		return leader.Active{Sub: e.Sub, Active: ev.Active}, nil
	case *pb.ConsumeEvent_ReserveMemory:
		r := ev.ReserveMemory
		return leader.Reserve{Sub: e.Sub, ID: r.GetId(), Least: r.GetLeast(), Most: r.GetMost()}, nil
	case *pb.ConsumeEvent_Position:
		return leader.Position{Sub: e.Sub, Next: ev.Position}, nil
	case *pb.ConsumeEvent_Drained:
		return leader.Drained{Sub: e.Sub, Unused: int(ev.Drained.GetUnused()), Ready: ev.Drained.GetReady()}, nil
	case *pb.ConsumeEvent_StreamStatus:
		s := ev.StreamStatus
		return leader.StreamStatus{Queue: queue.ID(s.GetQueue()), Next: s.GetNext(), Paused: s.GetPaused(), CommitIndex: s.GetCommitIndex()}, nil
	case *pb.ConsumeEvent_Settled:
		return leader.Settled{Number: ev.Settled}, nil
	}
	return nil, errDeliveries
}

// validText makes an error message safe for a protobuf string field. The message may quote a routing key or header with arbitrary bytes,
// and invalid UTF-8 would make the whole reply fail to encode.
func validText(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }
