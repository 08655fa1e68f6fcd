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
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// argumentRule checks an argument as RabbitMQ does, and returns the value to send. The rules are stricter than Warren's own declarations,
// because the arguments go to another broker, which may be RabbitMQ. Unknown arguments have no rule and are passed on unchanged.
type argumentRule func(value any) (any, error)

var queueArgumentRules = func() map[string]argumentRule {
	rules := make(map[string]argumentRule)
	checked := setting.Arguments(func(s *setting.Setting) bool { return s.Argument.Check == setting.AsRabbitMQ })
	for _, s := range append(checked, setting.QueueMode, setting.QueueVersion, setting.TimeoutAction) {
		rules[s.Name()] = ruleOf(s)
	}
	return rules
}()

func ruleOf(s *setting.Setting) argumentRule {
	switch s {
	case setting.QueueType:
		return keywordArgument(slices.Concat(s.Values.Words, []string{"rabbit_classic_queue", "rabbit_quorum_queue", "rabbit_stream_queue"})...)
	case setting.SegmentSize, setting.FilterSize: // RabbitMQ checks their ranges only when it creates a stream
		return integerArgument(0, math.MaxInt64)
	}
	switch s.Values.Type {
	case setting.Integer:
		return integerArgument(s.Values.Min, s.Values.Max)
	case setting.Keyword:
		return keywordArgument(s.Values.Words...)
	case setting.Boolean:
		return booleanArgument
	case setting.Age:
		return ageArgument
	}
	return textArgument
}

var consumerArgumentRules = map[string]argumentRule{
	"x-priority":                integerArgument(math.MinInt64, math.MaxInt64),
	"x-consumer-timeout":        ruleOf(setting.ConsumerTimeout),
	"x-consumer-timeout-action": ruleOf(setting.TimeoutAction),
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
