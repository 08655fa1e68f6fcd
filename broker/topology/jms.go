package topology

import (
	"errors"

	"github.com/warrenmq/warren/broker/selector"
	"github.com/warrenmq/warren/broker/selector/erlang"
)

// JMSSelector is the binding argument that holds the selector for an x-jms-topic exchange.
const JMSSelector = "rjms_erlang_selector"

// Selector parses the selector of a binding. It succeeds for every stored binding of an x-jms-topic exchange.
func (b *Binding) Selector() (selector.Expr, error) {
	text, ok := b.Arguments[JMSSelector].(string)
	if !ok {
		return nil, errors.New("the argument is missing or not a string")
	}
	return erlang.Parse(text)
}

func checkSelector(b *Binding) error {
	if _, err := b.Selector(); err != nil {
		return refuse(ErrPreconditionFailed, "invalid JMS selector in binding argument '%s': %v", JMSSelector, err)
	}
	return nil
}
