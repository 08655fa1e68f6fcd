package arguments

import (
	"errors"
	"fmt"
	"maps"
	"math"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// repairable lists the queue arguments that the state machine validates although RabbitMQ 4.2 stores any value for them. None of them
// decides whether a message is kept.
var repairable = setting.Arguments(func(s *setting.Setting) bool { return s.Argument.Check == setting.AsRabbitMQ && !s.TypedInRabbitMQ() })

// repair returns a form of v that the state machine accepts.
func repair(s *setting.Setting, v any) (any, error) {
	if s.Values.Type == setting.Integer {
		return readNotNegative(v)
	}
	return readTag(v)
}

func readNotNegative(v any) (any, error) {
	n, err := typed.IntegerIn(v, 0, math.MaxInt64)
	if _, canonical := topology.Integer(v); canonical {
		return v, err
	}
	return n, err
}

func readTag(v any) (any, error) {
	if text, _ := v.(string); text == "" {
		return nil, errors.New("is not a tag name")
	}
	return v, nil
}

// RepairImported returns a queue's arguments without the invalid values that RabbitMQ would have stored and ignored, so that such a value
// does not fail an import. It converts a number in another form, as a declaration does, and removes any other invalid value. It returns a
// warning for each change.
func RepairImported(declared topology.Arguments) (repaired topology.Arguments, warnings []string) {
	repaired = maps.Clone(declared)
	for _, s := range repairable {
		v, ok := declared[s.Name()]
		if !ok {
			continue
		}
		switch valid, err := repair(s, v); {
		case err != nil:
			delete(repaired, s.Name())
			warnings = append(warnings, fmt.Sprintf("argument %s is not imported: %s %v", s.Name(), typed.Quote(v), err))
		case valid != v:
			repaired[s.Name()] = valid
			warnings = append(warnings, fmt.Sprintf("argument %s is imported as %v; RabbitMQ ignores the value %s because of its type", s.Name(), valid, typed.Quote(v)))
		}
	}
	return repaired, warnings
}
