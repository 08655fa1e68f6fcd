package topology

import (
	"cmp"
	"strconv"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/errcode"
)

// The values of x-queue-type. Classic and quorum queues share one implementation with the features of both types. A durable queue of either
// type is replicated. Streams have their own arguments, and most other queue arguments do not apply to them.
const (
	classic = "classic"
	quorum  = "quorum"
	stream  = "stream"

	queueType = "x-queue-type"
)

const (
	deadLetterExchange = "x-dead-letter-exchange"
	segmentSize        = "x-stream-max-segment-size-bytes"
	filterSize         = "x-stream-filter-size-bytes"
)

// checkQueueArguments validates the arguments of a new queue as RabbitMQ does.
func checkQueueArguments(q *Queue, at uint64) error {
	r := queueNamed(q.VHost, q.Name)
	if err := checkNameArgument(deadLetterExchange, q.Arguments, r); err != nil {
		return err
	}
	if err := checkArgumentsValid(q.Arguments, r); err != nil {
		return err
	}
	if v, ok := q.Arguments[queueType]; ok {
		if fault := checkQueueType(v); fault != "" {
			return invalidArgument(queueType, r, fault)
		}
	}
	kind := setting.TypeOf(q.Arguments)
	var foreign string
	for _, s := range setting.ValidationOrder {
		v, ok := q.Arguments[s.Name()]
		switch {
		case !ok:
		case s.RefusedOn(kind, at):
			foreign = cmp.Or(foreign, s.Name())
		case s.Argument.Check == setting.AsRabbitMQ:
			if fault := checkArgument(s, v, q.Arguments); fault != "" {
				return invalidArgument(s.Name(), r, fault)
			}
		}
	}
	if foreign != "" {
		err := refuse(ErrPreconditionFailed, "invalid arg '%s' for %v of queue type rabbit_%s_queue", foreign, r, q.Type())
		if at < level.Second && checkQueueArguments(q, level.Second) == nil {
			return untilUpgraded(err, "accepting it", at)
		}
		return err
	}
	if kind == setting.Stream {
		return checkStream(q, r)
	}
	return nil
}

// checkStream rejects queue properties that streams do not support.
func checkStream(q *Queue, r resource) error {
	invalid := func(property string) error {
		return refuse(ErrPreconditionFailed, "invalid property '%s' for %v", property, r)
	}
	switch {
	case q.AutoDelete:
		return invalid("auto-delete")
	case q.Exclusive:
		return invalid("exclusive-owner")
	case !q.Durable:
		return invalid("non-durable")
	}
	if n, _ := Integer(q.Arguments[segmentSize]); n > setting.SegmentSize.Values.Max {
		return refuse(ErrPreconditionFailed, "Exceeded max value for "+segmentSize)
	}
	if n, ok := Integer(q.Arguments[filterSize]); ok && !setting.FilterSize.Values.Valid(n) {
		return refuse(ErrPreconditionFailed, "Invalid value for "+filterSize)
	}
	return nil
}

func invalidArgument(name string, r resource, fault string) error {
	return errcode.With(refuse(ErrPreconditionFailed, "invalid arg '%s' for %v: %s", name, r, fault), errcode.Details{Argument: name})
}

// checkNameArgument validates an argument that names an exchange. RabbitMQ checks this kind of argument first.
func checkNameArgument(name string, args Arguments, r resource) error {
	v, ok := args[name]
	if _, isString := v.(string); ok && !isString {
		return refuse(ErrPreconditionFailed, "invalid type '%s' for arg '%s' in %v", FieldType(v), name, r)
	}
	return nil
}

// Each validator below returns "" for a valid value. Otherwise it returns the error, formatted as an Erlang term.

func checkArgument(s *setting.Setting, v any, all Arguments) string {
	if s.Values.Type == setting.Integer {
		return checkInteger(s, v)
	}
	if s.Values.Valid(v) {
		if _, ok := all[deadLetterExchange]; !ok && s == setting.DeadLetterKey {
			return "routing_key_but_no_dlx_defined"
		}
		return ""
	}
	if _, isText := v.(string); isText && s.Argument.Fault != "" {
		return s.Argument.Fault
	}
	return unacceptable(v)
}

// checkInteger leaves the ranges of a stream's sizes to checkStream, because RabbitMQ reports them last.
func checkInteger(s *setting.Setting, v any) string {
	switch n, ok := Integer(v); {
	case !ok:
		return strconv.Quote("expected integer, got " + FieldType(v))
	case n < 0:
		return tuple("value_negative", n)
	case n == 0 && s.Values.Min == 1:
		return tuple("value_zero", n)
	case n > s.Values.Max && s.Argument.Fault != "":
		return tuple(s.Argument.Fault, n)
	}
	return ""
}

func checkQueueType(v any) string {
	if setting.QueueType.Values.Valid(v) {
		return ""
	}
	if s, ok := v.(string); ok {
		return `"unsupported queue type '` + s + `'"`
	}
	return unacceptable(v)
}

func tuple(fault string, n int64) string { return "{" + fault + "," + strconv.FormatInt(n, 10) + "}" }
func unacceptable(v any) string          { return "{unacceptable_type," + FieldType(v) + "}" }

// IsQueueArgument reports whether name is a known queue argument. It deliberately omits the arguments x-cache-ttl and
// x-deduplication-header, because message headers use the same names and only the caller can tell which is meant.
func IsQueueArgument(name string) bool {
	s := setting.OfArgument(name)
	return s != nil && !s.Argument.NotInHeaders
}

// QueueArguments lists the queue arguments that Warren shares with RabbitMQ.
func QueueArguments() []string { return setting.Names(setting.Level1Order) }

const (
	maxSharedTables     = 64
	maxSharedTableBytes = 512 // encoded size
)

// sharedArguments caches recent argument tables by their encoding. Applications declare many queues with equal arguments, and even a table
// with one entry takes twice the memory of a Queue. Stored tables are never modified, so the cache has no effect on the replicated state.
type sharedArguments map[string]Arguments

// share returns a table that is equal to args. The arguments must be valid.
func (s sharedArguments) share(args Arguments) Arguments {
	if len(args) == 0 {
		return args
	}
	var w writer
	w.table(args)
	if len(w.buf) > maxSharedTableBytes {
		return args
	}
	if shared, ok := s[string(w.buf)]; ok {
		return shared
	}
	if len(s) >= maxSharedTables {
		clear(s)
	}
	s[string(w.buf)] = args
	return args
}
