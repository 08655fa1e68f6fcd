// Package scenarios defines the behavior that Warren's clients can rely on. Each scenario is a short sequence of AMQP operations, named
// after its rows in docs/internals/compatibility.md. Each file covers one section of that page. Package test/compat/diff runs the scenarios
// on RabbitMQ and on Warren.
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
