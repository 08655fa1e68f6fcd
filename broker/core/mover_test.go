package core

import "testing"

func TestForwardingClientsAreRecognizedByTheirClientProperties(t *testing.T) {
	type properties = map[string]any
	for want, clients := range map[bool][]properties{
		true: {
			{"product": "Warren", "connection_name": "Shovel retry"},
			{"product": "Warren", "connection_name": "Federation link (upstream: u, policy: p)"},
			{"product": "Warren", "connection_name": "warrenctl migrate"},
			{"product": "Warren", "connection_name": "warrenctl consume"},
			{"product": "RabbitMQ", "platform": "Erlang", "connection_name": "Shovel retry"},
			{"product": "AMQP 1.0 client", "platform": "Erlang/OTP 27", "ignore-maintenance": true},
		},
		false: {
			nil,
			{"product": "Warren", "connection_name": "bench"},
			{"product": "RabbitMQ", "platform": "Java", "connection_name": "Shovel shop"},
			{"product": "RabbitMQ", "platform": "Erlang", "connection_name": "orders"},
			{"product": []any{}, "platform": "Erlang", "ignore-maintenance": properties{}},
		},
	} {
		for _, p := range clients {
			if got := (&Info{ClientProperties: p}).isMover(); got != want {
				t.Errorf("isMover(%v) = %v", p, got)
			}
		}
	}
}
