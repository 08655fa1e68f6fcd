package routing

import (
	"github.com/warrenmq/warren/broker/selector"
	"github.com/warrenmq/warren/broker/topology"
)

// selectorFilter builds a header filter from the JMS selector of a binding on an x-jms-topic exchange.
func selectorFilter(b *topology.Binding) filter {
	e, err := b.Selector()
	if err != nil {
		panic("routing: topology accepted a binding with an invalid JMS selector: " + err.Error())
	}
	return func(headers topology.Arguments) bool { return selector.Matches(e, headers) }
}
