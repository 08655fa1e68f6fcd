package arguments

import (
	"errors"
	"fmt"
	"maps"
	"math"

	"github.com/warrenmq/warren/broker/internal/before/topology"
	"github.com/warrenmq/warren/internal/typed"
)

// repairable lists the queue arguments that the state machine validates although RabbitMQ 4.2 stores any value for them. None of them
// decides whether a message is kept. Each function returns a value that the state machine accepts.
var repairable = [...]struct {
	name string
	read func(v any) (any, error)
}{
	{"x-consumer-timeout", readNotNegative},
	{"x-consumer-disconnected-timeout", readNotNegative},
	{"x-stream-filter-size-bytes", readNotNegative},
	{"x-member-placement-tag", readTag},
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
	for _, a := range repairable {
		v, ok := declared[a.name]
		if !ok {
			continue
		}
		switch valid, err := a.read(v); {
		case err != nil:
			delete(repaired, a.name)
			warnings = append(warnings, fmt.Sprintf("argument %s is not imported: %s %v", a.name, typed.Quote(v), err))
		case valid != v:
			repaired[a.name] = valid
			warnings = append(warnings, fmt.Sprintf("argument %s is imported as %v; RabbitMQ ignores the value %s because of its type", a.name, valid, typed.Quote(v)))
		}
	}
	return repaired, warnings
}
