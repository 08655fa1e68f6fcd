package core

import (
	"fmt"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/internal/typed"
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
	return errorf(PreconditionFailed, "invalid arg '%s' for queue '%s' in vhost '%s': %s", name, k.Queue.Name, k.Queue.VHost, reason)
}

// rejectArguments rejects arguments that apply only to other queue types.
func (k *Subscriber) rejectArguments(names ...string) error {
	for _, name := range names {
		if _, ok := k.Arguments[name]; ok {
			q := k.Queue
			return errorf(PreconditionFailed, "invalid arg '%s' for queue '%s' in vhost '%s' of queue type rabbit_%s_queue", name, q.Name, q.VHost, q.Type())
		}
	}
	return nil
}
