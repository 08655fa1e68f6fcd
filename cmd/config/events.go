package config

import (
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/message"
)

func (s *Settings) events() []Setting {
	e := &s.Node.Events
	protocol := func(text string) (string, error) {
		switch text {
		case "amqp_0_9_1":
			return text, nil
		case "amqp_1_0":
			return "", errors.New("events in the AMQP 1.0 format are not supported; use amqp_0_9_1")
		}
		return "", fmt.Errorf("invalid value %q; use amqp_0_9_1", text)
	}
	mode := func(to *message.Mode) *value[message.Mode] {
		return oneOf(to, choice[message.Mode]{"", message.Off}, choice[message.Mode]{"true", message.Overwrite}, choice[message.Mode]{"false", message.Keep})
	}
	const overwrite = "With true, it replaces the publisher's values, and with false it keeps them. Without this setting, the interceptor is off."
	return keyed(
		Setting{Keys: "event_exchange.vhost", Value: text(&e.VHost),
			Meaning: "Virtual host of the exchange amq.rabbitmq.event (default: default_vhost). It is created when the plugin starts. Use the same value on all nodes."},
		Setting{Keys: "event_exchange.protocol", Default: "amqp_0_9_1", Value: parsed(new(string), "name", protocol),
			Meaning: "Format of events. Only amqp_0_9_1 is supported."},
		Setting{Keys: "message_interceptors.incoming.set_header_timestamp.overwrite", Flag: "set-header-timestamp-overwrite", Value: mode(&e.Interceptors.Timestamp),
			Meaning: "Turns on the interceptor that sets the timestamp property and the header timestamp_in_ms of each published message. " + overwrite},
		Setting{Keys: "message_interceptors.incoming.set_header_routing_node.overwrite", Flag: "set-header-routing-node-overwrite", Value: mode(&e.Interceptors.RoutingNode),
			Meaning: "Turns on the interceptor that sets the header x-routed-by of each published message to the node's name. " + overwrite},
		Setting{Keys: "message_interceptors.outgoing.timestamp.enabled", Flag: "set-header-sent-time", Default: "false", Value: boolean(&e.Interceptors.SentTime),
			Meaning: "Set the header x-opt-rabbitmq-sent-time of each delivery to the time in milliseconds."},
	)
}
