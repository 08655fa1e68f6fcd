package ctl

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/ctl/internal/jsonl"
	"github.com/warrenmq/warren/cmd/ctl/internal/lines"
	"github.com/warrenmq/warren/cmd/ctl/internal/relay"
)

// publishSource completes the messages of the input with the values from the command line.
type publishSource struct {
	*publishFlags
	key           *string // nil if each line has its own
	exchangeGiven bool
	properties    []byte
}

// whole returns a source of one message, whose payload is all of r.
func (s publishSource) whole(r io.Reader) func() (relay.Input, error) {
	done := false
	return func() (relay.Input, error) {
		if done {
			return relay.Input{}, io.EOF
		}
		done = true
		body, err := io.ReadAll(io.LimitReader(r, wire.BodySizeMax+1))
		if err != nil {
			return relay.Input{}, err
		}
		if len(body) > wire.BodySizeMax {
			return relay.Input{}, fmt.Errorf("the payload exceeds the limit of %d MiB", wire.BodySizeMax>>20)
		}
		return s.complete(jsonl.Message{Body: body}, 0)
	}
}

// textLines returns a source of messages whose payloads are the lines of r.
func (s publishSource) textLines(r io.Reader) func() (relay.Input, error) {
	reader := lines.NewReader(r, jsonl.MaxLineBytes)
	return func() (relay.Input, error) {
		body, err := reader.Next()
		if err != nil {
			return relay.Input{}, err
		}
		return s.complete(jsonl.Message{Body: body}, reader.Line())
	}
}

// jsonLines returns a source of the messages in JSON Lines.
func (s publishSource) jsonLines(r io.Reader) func() (relay.Input, error) {
	reader := jsonl.NewReader(r)
	return func() (relay.Input, error) {
		m, err := reader.Next()
		if err != nil {
			return relay.Input{}, err
		}
		in, err := s.complete(m, reader.Line())
		if err != nil {
			return in, fmt.Errorf("line %d: %w", reader.Line(), err)
		}
		return in, nil
	}
}

// maxNameBytes is AMQP's limit for an exchange name or a routing key.
const maxNameBytes = 255

func (s publishSource) complete(m jsonl.Message, line int) (in relay.Input, err error) {
	if s.exchangeGiven || m.Exchange == nil {
		m.Exchange = &s.exchange
	}
	key := cmp.Or(s.key, m.RoutingKey)
	switch {
	case key == nil:
		return in, errors.New(`the field "routing_key" is missing; add it, or pass a routing key as an argument`)
	case len(*key) > maxNameBytes || len(*m.Exchange) > maxNameBytes:
		return in, fmt.Errorf("the exchange name or routing key is longer than %d bytes", maxNameBytes)
	}
	if m.Properties == nil {
		m.Properties = s.properties
	}
	if s.dropUserID {
		m.Properties, err = relay.WithoutUserID(m.Properties)
	}
	message := amqpclient.Message{Exchange: amqpExchange(*m.Exchange), RoutingKey: *key, Properties: m.Properties, Body: m.Body}
	return relay.Input{Message: message, Line: line}, err
}
