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
	"github.com/warrenmq/warren/internal/broker/typed"
	"github.com/warrenmq/warren/internal/errcode"
)

const (
	priorityArgument = "x-priority"
	timeoutArgument  = "x-consumer-timeout"
)

// applyArguments validates the consumer's arguments and applies them. The error texts quote Erlang terms, as RabbitMQ's do.
func (k *Subscriber) applyArguments() error {
	k.session.warnOfArguments(arguments.Consumer, k.Queue.Name, arguments.Consumer.Warnings(k.Arguments))
	if err := k.applyBrowse(); err != nil {
		return err
	}
	if err := k.applyFilter(); err != nil {
		return err
	}
	if k.Queue.Stream() {
		return k.applyStreamArguments()
	}
	if err := k.rejectArguments(streamOffset, streamFilter, matchUnfiltered, StreamConsumerName); err != nil {
		return err
	}
	priority, _, err := k.integerArgument(priorityArgument)
	if err != nil {
		return err
	}
	k.Priority = int32(min(max(priority, math.MinInt32), math.MaxInt32))
	return k.applyTimeout()
}

func (k *Subscriber) applyTimeout() error {
	if err := k.applyTimeoutAction(); err != nil {
		return err
	}
	timeout, ok, err := k.integerArgument(timeoutArgument)
	if err == nil && timeout < 0 {
		return k.invalidArgument(timeoutArgument, fmt.Sprintf("{value_negative,%d}", timeout))
	}
	if ok {
		k.Timeout, k.ownTimeout = milliseconds(timeout), true
	}
	return err
}

// milliseconds converts n milliseconds to a Duration. Values that would overflow are capped at about 100 years.
func milliseconds(n int64) time.Duration {
	const century = 100 * 365 * 24 * 3600 * 1000
	return time.Duration(min(max(n, 0), century)) * time.Millisecond
}

func (k *Subscriber) integerArgument(name string) (n int64, ok bool, err error) {
	value, ok := k.Arguments[name]
	if !ok {
		return 0, false, nil
	}
	n, err = typed.Integer(value)
	if err != nil {
		k.session.logArguments(arguments.Consumer, k.Queue.Name, "argument refused", fmt.Sprintf("%s %s %v", name, typed.Quote(value), err))
		return 0, false, k.wrongType(name, "integer", value)
	}
	return n, true, nil
}

func (k *Subscriber) invalidArgument(name, reason string) error {
	return argumentErrorf(name, " for %v: %s", errcode.Queue(k.Queue.VHost, k.Queue.Name), reason)
}

// rejectArguments rejects arguments that apply only to other queue types.
func (k *Subscriber) rejectArguments(names ...string) error {
	for _, name := range names {
		if _, ok := k.Arguments[name]; ok {
			q := k.Queue
			return argumentErrorf(name, " for %v of queue type rabbit_%s_queue", errcode.Queue(q.VHost, q.Name), q.Type())
		}
	}
	return nil
}

const streamOffset = message.StreamOffset

// applyStreamArguments validates a stream consumer and sets its starting position.
func (k *Subscriber) applyStreamArguments() (err error) {
	if k.start, err = k.streamStart(); err != nil {
		return err
	}
	if err := k.rejectArguments(priorityArgument); err != nil {
		return err
	}
	if err := k.applyTimeout(); err != nil {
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
		return errorf(PreconditionFailed, "consumer prefetch count is not set for stream %v", errcode.Queue(q.VHost, q.Name))
	case k.NoAck:
		return errorf(NotImplemented, "automatic acknowledgement not supported by stream %v", errcode.Queue(q.VHost, q.Name))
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
