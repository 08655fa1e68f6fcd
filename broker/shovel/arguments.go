package shovel

import (
	"errors"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/typed"
)

// argumentRule checks an argument as RabbitMQ does, and returns the value to send. The rules are stricter than Warren's own declarations,
// because the arguments go to another broker, which may be RabbitMQ. Unknown arguments have no rule and are passed on unchanged.
type argumentRule func(value any) (any, error)

const maxTTL = 315_360_000_000 // ten years in milliseconds, RabbitMQ's limit

var queueArgumentRules = map[string]argumentRule{
	"x-expires":                       integerArgument(1, maxTTL),
	"x-message-ttl":                   integerArgument(0, maxTTL),
	"x-dead-letter-exchange":          textArgument,
	"x-dead-letter-routing-key":       textArgument,
	"x-dead-letter-strategy":          keywordArgument("at-most-once", "at-least-once"),
	"x-max-length":                    integerArgument(0, math.MaxInt64),
	"x-max-length-bytes":              integerArgument(0, math.MaxInt64),
	"x-max-in-memory-length":          integerArgument(0, math.MaxInt64),
	"x-max-in-memory-bytes":           integerArgument(0, math.MaxInt64),
	"x-max-priority":                  integerArgument(0, math.MaxUint8),
	"x-overflow":                      keywordArgument("drop-head", "reject-publish", "reject-publish-dlx"),
	"x-queue-mode":                    keywordArgument("default", "lazy"),
	"x-queue-version":                 integerArgument(1, 2),
	"x-single-active-consumer":        booleanArgument,
	"x-consumer-timeout":              integerArgument(0, math.MaxInt64),
	"x-consumer-timeout-action":       keywordArgument("cancel", "close"),
	"x-consumer-disconnected-timeout": integerArgument(0, math.MaxInt64),
	"x-queue-type":                    keywordArgument("classic", "quorum", "stream", "rabbit_classic_queue", "rabbit_quorum_queue", "rabbit_stream_queue"),
	"x-quorum-initial-group-size":     integerArgument(1, math.MaxInt64),
	"x-max-age":                       ageArgument,
	"x-stream-max-segment-size-bytes": integerArgument(0, math.MaxInt64),
	"x-stream-filter-size-bytes":      integerArgument(0, math.MaxInt64),
	"x-initial-cluster-size":          integerArgument(1, math.MaxInt64),
	"x-queue-leader-locator":          keywordArgument("client-local", "balanced", "random", "least-leaders", "min-masters"),
	"x-member-placement-tag":          textArgument,
}

var consumerArgumentRules = map[string]argumentRule{
	"x-priority":                integerArgument(math.MinInt64, math.MaxInt64),
	"x-consumer-timeout":        integerArgument(0, math.MaxInt64),
	"x-consumer-timeout-action": keywordArgument("cancel", "close"),
	streamOffset:                offsetArgument,
}

// arguments reads a table of queue or consumer arguments. An invalid argument is a fault, and stays in the table as it is.
func (f *fields) arguments(key string, kind arguments.Kind, rules map[string]argumentRule) wire.Table {
	table := f.table(key)
	for _, warning := range kind.Warnings(table) {
		f.warn("%s: %s", key, warning)
	}
	for _, name := range slices.Sorted(maps.Keys(table)) {
		rule, known := rules[name]
		if !known {
			continue
		}
		value, err := rule(table[name])
		if err != nil {
			f.fault("invalid arg '%s' in %s: %s %v", name, key, show(table[name]), err)
			continue
		}
		table[name] = value
	}
	return table
}

func (f *fields) consumerArguments(key string) wire.Table {
	return f.arguments(key, arguments.Consumer, consumerArgumentRules)
}

func (f *fields) queueArguments(key string) wire.Table {
	table := f.arguments(key, arguments.Queue, queueArgumentRules)
	if table["x-dead-letter-routing-key"] != nil && table["x-dead-letter-exchange"] == nil {
		f.fault("invalid arg 'x-dead-letter-routing-key' in %s: it needs x-dead-letter-exchange", key)
	}
	return table
}

var errQuoted = errors.New("is a string, which RabbitMQ refuses in this argument; remove the quotes")

func integerArgument(least, most int64) argumentRule {
	return func(value any) (any, error) {
		n, err := typed.IntegerIn(value, least, most)
		if _, quoted := value.(string); quoted && err == nil {
			err = errQuoted
		}
		return n, err
	}
}

func booleanArgument(value any) (any, error) {
	b, err := typed.Bool(value)
	if _, quoted := value.(string); quoted && err == nil {
		err = errQuoted
	}
	return b, err
}

func textArgument(value any) (any, error) { return typed.Text(value) }

func keywordArgument(choices ...string) argumentRule {
	return func(value any) (any, error) {
		word, err := typed.Name(value)
		if err != nil || !slices.Contains(choices, word) {
			return nil, errors.New("is not one of " + strings.Join(choices, ", "))
		}
		return word, nil
	}
}

func ageArgument(value any) (any, error) {
	text, err := typed.Name(value)
	if _, valid := policy.Age(text); err != nil || !valid {
		return nil, errors.New("is not an age such as 7D; the units are Y, M, D, h, m and s")
	}
	return text, nil
}

func offsetArgument(value any) (any, error) {
	for _, rule := range []argumentRule{keywordArgument("first", "last", "next"), ageArgument, integerArgument(math.MinInt64, math.MaxInt64)} {
		if offset, err := rule(value); err == nil || err == errQuoted {
			return offset, err
		}
	}
	return nil, errors.New("is not first, last, next, an offset or an age such as 7D")
}
