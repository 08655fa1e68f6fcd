package config

import "github.com/warrenmq/warren/broker/message"

func (s *Settings) events() []Setting {
	e := &s.Node.Events
	mode := func(to *message.Mode) *value[message.Mode] {
		return oneOf(to, choice[message.Mode]{"", message.Off}, choice[message.Mode]{"true", message.Overwrite}, choice[message.Mode]{"false", message.Keep})
	}
	const overwrite = "With true, it replaces the publisher's values, and with false it keeps them. Without this setting, the interceptor is off."
	return keyed(
		Setting{Keys: "event_exchange.vhost", Value: text(&e.VHost),
			Meaning: "Virtual host of the exchange amq.rabbitmq.event (default: default_vhost). It is created when the plugin starts. Use the same value on all nodes."},
		Setting{Keys: "event_exchange.protocol", Default: "amqp_0_9_1", Value: oneOf(&e.AMQP10, choice[bool]{"amqp_0_9_1", false}, choice[bool]{"amqp_1_0", true}),
			Meaning: "Format of events. With amqp_0_9_1 their fields are headers, and with amqp_1_0 they are message annotations."},
		Setting{Keys: "message_interceptors.incoming.set_header_timestamp.overwrite", Flag: "set-header-timestamp-overwrite", Value: mode(&e.Interceptors.Timestamp),
			Meaning: "Turns on the interceptor that sets the timestamp property and the header timestamp_in_ms of each published message. " + overwrite},
		Setting{Keys: "message_interceptors.incoming.set_header_routing_node.overwrite",
			Flag: "set-header-routing-node-overwrite", Value: mode(&e.Interceptors.RoutingNode),
			Meaning: "Turns on the interceptor that sets the header x-routed-by of each published message to the node's name. " + overwrite},
		Setting{Keys: "message_interceptors.outgoing.timestamp.enabled", Flag: "set-header-sent-time", Default: "false", Value: boolean(&e.Interceptors.SentTime),
			Meaning: "Set the header x-opt-rabbitmq-sent-time of each delivery to the time in milliseconds."},
	)
}
