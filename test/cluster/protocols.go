package cluster

import (
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/test/ports"
)

// Protocols holds a node's endpoints for protocols other than AMQP 0-9-1. An endpoint is empty if its protocol is disabled.
type Protocols struct {
	STOMP, MQTT       string // host:port
	WebSTOMP, WebMQTT string // ws://host:port/ws
	Stream            string // host:port
}

// WebSocket returns a protocol's WebSocket URL on a Warren node's management port. protocol is "stomp", "mqtt" or "amqp".
func (n *Node) WebSocket(protocol string) string { return "ws://" + n.HTTP + "/ws/" + protocol }

// warrenProtocols chooses free ports for all protocols. It configures them with environment variables instead of flags, because a test may
// switch a node to an older release, which would reject unknown flags but ignores unknown variables.
func warrenProtocols() (Protocols, []string, error) {
	a, err := ports.Addresses(5)
	if err != nil {
		return Protocols{}, nil, err
	}
	return Protocols{a[0], a[1], webSocketURL(a[2]), webSocketURL(a[3]), a[4]}, []string{
		"WARREN_STOMP_LISTEN=" + a[0], "WARREN_MQTT_LISTEN=" + a[1], "WARREN_WEB_STOMP_LISTEN=" + a[2], "WARREN_WEB_MQTT_LISTEN=" + a[3],
		"WARREN_STREAM_LISTEN=" + a[4], "WARREN_ENABLED_PLUGINS=rabbitmq_web_amqp",
	}, nil
}

// rabbitMQProtocols chooses free ports for the enabled protocol plugins and returns the matching rabbitmq.conf lines.
func rabbitMQProtocols(plugins []string) (p Protocols, config string, err error) {
	var b strings.Builder
	for name, to := range map[string]struct{ tcp, web *string }{"stomp": {&p.STOMP, &p.WebSTOMP}, "mqtt": {&p.MQTT, &p.WebMQTT}} {
		web := slices.Contains(plugins, "rabbitmq_web_"+name)
		if !web && !slices.Contains(plugins, "rabbitmq_"+name) {
			continue
		}
		a, err := ports.Addresses(2)
		if err != nil {
			return p, "", err
		}
		*to.tcp = a[0]
		fmt.Fprintf(&b, "%s.listeners.tcp.default = %s\n", name, a[0])
		if web {
			*to.web = webSocketURL(a[1])
			fmt.Fprintf(&b, "web_%s.tcp.ip = 127.0.0.1\nweb_%[1]s.tcp.port = %s\n", name, port(a[1]))
		}
	}
	if slices.Contains(plugins, "rabbitmq_stream") {
		if p.Stream, err = ports.Address(); err != nil {
			return p, "", err
		}
		fmt.Fprintf(&b, "stream.listeners.tcp.default = %s\nstream.advertised_host = 127.0.0.1\n", p.Stream)
	}
	return p, b.String(), nil
}

func webSocketURL(address string) string { return "ws://" + address + "/ws" }
