package topology

import (
	"slices"

	"github.com/warrenmq/warren/broker/level"
)

// typeArguments maps each queue type to the arguments that RabbitMQ 4.2 compares on redeclaration. Order matters because only the first
// difference is reported.
var typeArguments = map[string][]string{
	classic: {
		"x-expires", "x-message-ttl", deadLetterExchange, "x-dead-letter-routing-key", "x-max-length", "x-max-length-bytes", "x-max-priority",
		"x-overflow", "x-queue-mode", "x-queue-version", "x-single-active-consumer", queueType, "x-queue-master-locator", "x-queue-leader-locator",
	},
	quorum: {
		deadLetterExchange, "x-dead-letter-routing-key", "x-dead-letter-strategy", "x-expires", "x-max-length", "x-max-length-bytes",
		"x-max-in-memory-length", "x-max-in-memory-bytes", "x-overflow", "x-single-active-consumer", queueType, "x-quorum-initial-group-size",
		"x-delivery-limit", "x-message-ttl", "x-queue-leader-locator",
	},
	stream: {"x-max-length-bytes", queueType, "x-max-age", segmentSize, "x-initial-cluster-size", "x-queue-leader-locator"},
}

// comparedArguments lists the arguments that must match when q is redeclared at the given cluster level. Unlike RabbitMQ, Warren allows
// quorum queue arguments on classic queues and vice versa. An argument of the other type is compared only if q was created with it.
func comparedArguments(q *Queue, at uint64) []string {
	lacks := func(name string) bool {
		_, has := q.Arguments[name]
		return !has
	}
	if at < level.Second {
		return slices.DeleteFunc(slices.Clone(knownArguments[:]), func(name string) bool {
			return lacks(name) && slices.Contains(optionalAtLevel1[q.Type()], name)
		})
	}
	names := slices.Clip(typeArguments[q.Type()])
	for _, kind := range [...]string{classic, quorum} {
		for _, name := range typeArguments[kind] {
			if !lacks(name) && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// knownArguments lists the queue arguments that Revise takes from a redeclaration, apart from those in fixedArguments. At level 1, it is
// also the order in which a redeclaration's arguments are compared.
var knownArguments = [...]string{
	"x-expires", "x-message-ttl", deadLetterExchange, "x-dead-letter-routing-key", "x-max-length",
	"x-max-length-bytes", "x-max-priority", "x-overflow", "x-queue-mode", "x-queue-version",
	"x-single-active-consumer", queueType, "x-queue-master-locator", "x-queue-leader-locator",
	"x-dead-letter-strategy", "x-max-in-memory-length", "x-max-in-memory-bytes", "x-quorum-initial-group-size",
	"x-member-placement-tag", "x-delivery-limit", "x-consumer-disconnected-timeout", "x-consumer-timeout",
	"x-delayed-retry-type", "x-delayed-retry-min", "x-delayed-retry-max",
	"x-max-age", segmentSize, filterSize, "x-initial-cluster-size",
}

// optionalAtLevel1 lists optional arguments by queue type. At level 1, a redeclaration compares an optional argument only if the queue was
// created with it.
var optionalAtLevel1 = map[string][]string{
	quorum: {"x-max-priority", "x-queue-mode", "x-queue-version", "x-queue-master-locator", "x-max-age", segmentSize, filterSize, "x-initial-cluster-size"},
	classic: {
		"x-dead-letter-strategy", "x-max-in-memory-length", "x-max-in-memory-bytes", "x-quorum-initial-group-size", "x-member-placement-tag",
		"x-delivery-limit", "x-consumer-disconnected-timeout", "x-consumer-timeout", "x-delayed-retry-type", "x-delayed-retry-min", "x-delayed-retry-max",
		"x-max-age", segmentSize, filterSize, "x-initial-cluster-size",
	},
}

// checkArgumentEquivalent compares the current and redeclared values of one queue or exchange argument.
func checkArgumentEquivalent(name string, r resource, current, declared Arguments) error {
	was, had := current[name]
	is, has := declared[name]
	if name == queueType { // treat a missing x-queue-type as "classic", as RabbitMQ 4 does
		if !had {
			was, had = classic, true
		}
		if !has {
			is, has = classic, true
		}
	}
	switch {
	case had && has:
		if SameValue(was, is) {
			return nil
		}
		return inequivalent(name, r, quoted(is), quoted(was))
	case had == has:
		return nil
	default:
		return inequivalent(name, r, typed(is, has), typed(was, had))
	}
}

// typed formats a value and its type for an error message. It is used when only one of two declarations has an argument.
func typed(v any, present bool) string {
	if !present {
		return "none"
	}
	return "the value " + quoted(v) + " of type '" + FieldType(v) + "'"
}

func inequivalent(name string, r resource, declared, current string) error {
	return refuse(ErrPreconditionFailed, "inequivalent arg '%s' for %v: received %s but current is %s",
		name, r, declared, current)
}
