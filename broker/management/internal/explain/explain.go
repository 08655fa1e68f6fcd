package explain

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/deadletter"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
)

// Message is a message that a client would publish.
type Message struct {
	VHost, Exchange, RoutingKey string
	Properties                  []byte // in the AMQP 0-9-1 encoding
}

// Explain reports the route of m. The function view gives access to the definitions. An error means that m is invalid or exceeds a limit.
func Explain(view func(func(*topology.Topology)), m Message) (*Report, error) {
	in, err := published(m)
	if err != nil {
		return nil, err
	}
	defs := newDefinitions(view, m.VHost)
	t := follow(defs, in)
	report := &Report{Route: t.route(), DeadLetters: []DeadLetterRoute{}}
	for i := range report.Queues {
		settings := defs.settings(t.queues[i])
		if !settings.DeadLetters {
			continue
		}
		report.Queues[i].DeadLetterExchange = &settings.DeadLetterExchange
		route, err := deadLetterRoute(defs, &settings, *in.message, t.onlyAfterDelay(t.queues[i]))
		if err != nil {
			return nil, fmt.Errorf("dead-letter the message from queue %q: %w", settings.Name, err)
		}
		report.DeadLetters = append(report.DeadLetters, DeadLetterRoute{Queue: settings.Name, Route: route})
	}
	return report, nil
}

// input is a message at the start of a route.
type input struct {
	message *queue.Message
	also    []string // the CC and BCC keys
	view    *message.View
	headers topology.Arguments
	from    *queue.Settings // for a dead letter, the settings of its queue; nil for a client's publish
}

// Headers implements routing.Message, and avoids decoding the headers again for each exchange.
func (in *input) Headers() topology.Arguments { return in.headers }

// Property implements routing.Message.
func (in *input) Property(name string) (string, bool) { return in.view.Property(name) }

func (in *input) keys() []string { return append([]string{in.message.RoutingKey}, in.also...) }

// published checks and prepares a message as the broker does on a publish.
func published(m Message) (*input, error) {
	if len(m.Properties) > MaxPropertyBytes {
		return nil, fmt.Errorf("properties and headers of %d bytes are larger than the maximum of %d", len(m.Properties), MaxPropertyBytes)
	}
	view, err := message.Parse(m.Properties)
	if err != nil {
		return nil, err
	}
	if _, long := view.FullKey(m.RoutingKey); long || len(m.RoutingKey) > 255 {
		return nil, errors.New("cannot explain a routing key of more than 255 bytes")
	}
	stored := &queue.Message{Exchange: m.Exchange, RoutingKey: m.RoutingKey, Properties: m.Properties, TTL: queue.NoTTL}
	ttl, expires, err := view.TTL()
	if err != nil {
		return nil, err
	}
	if expires {
		stored.TTL = ttl
	}
	if err := view.CheckDeliveryMode(); err != nil {
		return nil, err
	}
	cc, _, err := view.RoutingKeys("CC")
	if err != nil {
		return nil, fmt.Errorf("the CC header must be an array of strings: %w", err)
	}
	bcc, blind, err := view.RoutingKeys("BCC")
	if err != nil {
		return nil, fmt.Errorf("the BCC header must be an array of strings: %w", err)
	}
	if n := len(cc) + len(bcc); n > MaxCopyKeys {
		return nil, fmt.Errorf("CC and BCC have %d keys, but at most %d can be explained", n, MaxCopyKeys)
	}
	if blind {
		stored.Blind = bcc
		stored.Properties, err = message.WithoutHeader(m.Properties, "BCC")
	}
	return &input{message: stored, also: slices.Concat(cc, bcc), view: &view, headers: view.Headers()}, err
}

// deadLetterRoute follows m after a consumer has rejected it in the queue with the settings s.
func deadLetterRoute(defs *definitions, s *queue.Settings, m queue.Message, waited bool) (_ Route, err error) {
	if waited { // an elapsed x-delay does not delay the message again
		m.Properties, err = message.WithoutHeader(m.Properties, routing.DelayHeader)
		if err != nil {
			return Route{}, err
		}
	}
	letter, err := deadletter.Write(s, queue.Rejected, time.Now(), &m)
	if err != nil {
		return Route{}, err
	}
	view := message.Of(&letter.Message)
	return follow(defs, &input{message: &letter.Message, also: letter.Keys, view: &view, headers: view.Headers(), from: s}).route(), nil
}
