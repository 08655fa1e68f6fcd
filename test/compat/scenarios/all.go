// Package scenarios defines the behavior that Warren's clients can rely on, as short sequences of AMQP operations named
// after the compatibility rows that they cover. Package test/compat/diff runs them on RabbitMQ and on Warren. Each file
// holds the scenarios of one section.
package scenarios

import (
	"slices"

	"github.com/warrenmq/warren/test/compat/diff"
)

// All returns every scenario.
func All() []diff.Scenario {
	return slices.Concat(
		framing(),
		handshakes(),
		secure(),
		channels(),
		exchanges(),
		exchangeTypes(),
		jmsTopic(),
		queueDeclarations(),
		queueArguments(),
		bindings(),
		publishing(),
		consuming(),
		acknowledging(),
		confirms(),
		expiry(),
		lengths(),
		deadLetters(),
		priorities(),
		policies(),
		permissions(),
		authorization(),
		everyTag(),
		limits(),
		alarms(),
		replies(),
		streams(),
		differences(),
		faults(),
	)
}
