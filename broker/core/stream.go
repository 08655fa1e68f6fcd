package core

import (
	"fmt"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/typed"
)

const streamOffset = message.StreamOffset

// applyStreamArguments validates a stream consumer and sets its starting position.
func (k *Subscriber) applyStreamArguments() (err error) {
	if k.start, err = k.streamStart(); err != nil {
		return err
	}
	if err := k.rejectArguments(priorityArgument, timeoutArgument); err != nil {
		return err
	}
	if err := k.applyStreamFilter(); err != nil {
		return err
	}
	if err := k.applyConsumerName(); err != nil {
		return err
	}
	switch q := k.Queue; {
	case k.Prefetch == 0 && !k.ExplicitCredit:
		return errorf(PreconditionFailed, "consumer prefetch count is not set for stream queue '%s' in vhost '%s'", q.Name, q.VHost)
	case k.NoAck:
		return errorf(NotImplemented, "automatic acknowledgement not supported by stream queue '%s' in vhost '%s'", q.Name, q.VHost)
	}
	return nil
}

// streamStart converts x-stream-offset to a start position. Stream offset n is sequence number n+1.
func (k *Subscriber) streamStart() (leader.Start, error) {
	value, ok := k.Arguments[streamOffset]
	if !ok {
		return leader.Start{From: leader.FromNext}, nil
	}
	if at, ok := value.(time.Time); ok {
		return startAt(at), nil
	}
	text, textErr := typed.Name(value)
	if n, err := typed.Integer(value); err == nil && textErr != nil { // the text "10" is refused, because it could be an age without its unit
		return leader.Start{From: leader.FromSeq, Seq: uint64(max(n, 0)) + 1}, nil
	}
	if age, ok := policy.Age(text); ok {
		return startAt(k.session.c.cfg.Clock.Now().Add(-age)), nil
	}
	switch text {
	case "first":
		return leader.Start{From: leader.FromFirst}, nil
	case "last":
		return leader.Start{From: leader.FromLast}, nil
	case "next":
		return leader.Start{From: leader.FromNext}, nil
	}
	k.session.logArguments(arguments.Consumer, k.Queue.Name, "argument refused",
		fmt.Sprintf("%s %s is not valid; use first, last, next, an offset as an integer, a timestamp, or an age such as 1h", streamOffset, typed.Quote(value)))
	return leader.Start{}, k.invalidArgument(streamOffset, fmt.Sprintf("{invalid_stream_offset_arg,{%s,%s}}", topology.FieldType(value), policy.Term(value)))
}

// startAt returns the stream position for time t. A time outside the range of Unix nanoseconds maps to the start or end of the stream.
func startAt(t time.Time) leader.Start {
	switch {
	case t.Unix() < 0:
		return leader.Start{From: leader.FromFirst}
	case t.Unix() > math.MaxInt64/int64(time.Second):
		return leader.Start{From: leader.FromNext}
	}
	return leader.Start{From: leader.FromTime, At: t}
}
