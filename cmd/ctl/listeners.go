package ctl

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/internal/xslices"
)

// listenerCommands returns the commands that list and check a node's listeners.
func listenerCommands() []*command {
	var address string
	return []*command{
		{
			use: "listeners", section: observability, tools: inDiagnostics, short: "Lists the node's listeners with their addresses and protocols",
			run: func(c *call, _ []string) error {
				name, list, err := c.node.listeners()
				if err != nil {
					return err
				}
				c.out.banner("Asking node %s to report its protocol listeners ...", name)
				if f := c.out.formatted(); f == "csv" || f == "erlang" {
					rows := xslices.Map(list, func(l listener) row {
						return row{"node": l.Node, "protocol": l.Protocol, "interface": l.IPAddress, "port": l.Port, "purpose": l.purpose()}
					})
					return c.out.rows(columns("node protocol interface port purpose"), rows)
				}
				return c.out.print(strings.Join(texts(list), "\n"), map[string]any{"result": "ok", "node": name, "listeners": described(list)})
			},
		},
		{
			use: "check_port_connectivity [--address <target address>]", section: healthChecks, tools: inDiagnostics, defaultTimeout: 30,
			short: "Checks that each of the node's listeners accepts TCP connections",
			flags: func(f *pflag.FlagSet) {
				f.StringVarP(&address, "address", "a", "", "connect to this host instead of each listener's own address")
			},
			run: func(c *call, _ []string) error { return checkPorts(c, address) },
		},
		deliveryCommand(),
		{
			use: "check_port_listener <port>", minArgs: 1, maxArgs: 1, section: healthChecks,
			tools: inDiagnostics, short: "Checks that the node has a listener on a port",
			run: func(c *call, args []string) error {
				name, list, err := c.node.listeners()
				if err != nil {
					return err
				}
				c.out.banner("Asking node %s if there's an active listener on port %s ...", name, args[0])
				if slices.ContainsFunc(list, func(l listener) bool { return strconv.Itoa(l.Port) == args[0] }) {
					return c.out.print(fmt.Sprintf("A listener for port %s is running on node %s.", args[0], name),
						map[string]any{"result": "ok", "node": name, "port": args[0]})
				}
				return c.out.failed(fmt.Sprintf("No listener for port %s is active on node %s. Found listeners that use the following ports: %s", args[0], name, ports(list)),
					map[string]any{"missing": args[0], "listeners": described(list)})
			},
		},
		{
			use: "check_protocol_listener <protocol>", minArgs: 1, maxArgs: 1, section: healthChecks,
			tools: inDiagnostics, short: "Checks that the node has a listener for a protocol",
			run: func(c *call, args []string) error {
				name, list, err := c.node.listeners()
				if err != nil {
					return err
				}
				wanted := protocol(args[0])
				c.out.banner("Asking node %s if there's an active listener for protocol %s ...", name, args[0])
				var found []string
				for _, l := range list {
					found = append(found, l.Protocol)
				}
				if slices.Contains(found, wanted) {
					return c.out.print(fmt.Sprintf("A listener for protocol %s is running on node %s.", wanted, name),
						map[string]any{"result": "ok", "node": name, "protocol": wanted})
				}
				slices.Sort(found)
				return &failure{
					code: exitUnavailable, json: map[string]any{"result": "error", "missing": wanted, "protocols": found, "listeners": described(list)},
					text: fmt.Sprintf("No listener for protocol %s is active on node %s. Found listeners for the following protocols: %s",
						wanted, name, strings.Join(found, ", ")),
				}
			},
		},
	}
}

type listener struct {
	Node      string `json:"node"`
	Protocol  string `json:"protocol"`
	IPAddress string `json:"ip_address"`
	Port      int    `json:"port"`
}

func (l listener) String() string {
	return fmt.Sprintf("Interface: %s, port: %d, protocol: %s, purpose: %s", l.interfaceAddress(), l.Port, l.Protocol, l.purpose())
}

// interfaceAddress returns the listener's IP address, in brackets if it is IPv6.
func (l listener) interfaceAddress() string {
	if strings.Contains(l.IPAddress, ":") {
		return "[" + l.IPAddress + "]"
	}
	return l.IPAddress
}

// purpose returns the human-readable name of the listener's protocol.
func (l listener) purpose() string {
	base, secure := strings.CutSuffix(l.Protocol, "/ssl")
	text, known := map[string]string{
		"amqp": "AMQP 0-9-1", "http": "HTTP API", "https": "HTTP API over TLS (HTTPS)",
		"http/prometheus": "Prometheus exporter API over HTTP", "https/prometheus": "Prometheus exporter API over TLS (HTTPS)",
		"clustering": "inter-node communication", "mqtt": "MQTT", "stomp": "STOMP", "stream": "stream protocol",
		"http/web-mqtt": "MQTT over WebSocket", "https/web-mqtt": "MQTT over WebSocket and TLS (HTTPS)",
		"http/web-amqp": "AMQP over WebSocket", "https/web-amqp": "AMQP over WebSocket and TLS (HTTPS)",
		"http/web-stomp": "STOMP over WebSocket", "https/web-stomp": "STOMP over WebSocket and TLS (HTTPS)",
	}[base]
	switch {
	case !known:
		return l.Protocol
	case secure:
		return text + " over TLS"
	}
	return text
}

// described converts listeners to the form printed by --formatter json.
func described(list []listener) []map[string]any {
	return xslices.Map(list, func(l listener) map[string]any {
		return map[string]any{"node": l.Node, "protocol": l.Protocol, "interface": l.interfaceAddress(), "port": l.Port, "purpose": l.purpose()}
	})
}

// protocol converts a protocol alias to the name reported by listeners.
func protocol(name string) string {
	name = strings.ToLower(name)
	switch name {
	case "amqp091", "amqp0.9.1", "amqp0-9-1", "amqp0_9_1", "amqp10", "amqp1.0", "amqp1-0", "amqp1_0":
		return "amqp"
	case "amqps":
		return "amqp/ssl"
	case "http1", "http1.1", "http_api", "management", "management_ui", "ui":
		return "http"
	case "cli", "distribution":
		return "clustering"
	case "prometheus":
		return "http/prometheus"
	}
	return management.ListenerProtocol(name)
}

// checkPorts connects to every listener of the node.
func checkPorts(c *call, address string) error {
	name, list, err := c.node.listeners()
	if err != nil {
		return err
	}
	c.out.banner("Testing TCP connections to all active listeners on node %s ...", name)
	var unreachable []listener
	dialer := net.Dialer{Timeout: time.Duration(c.timeout * float64(time.Second) / float64(len(list)+1))}
	for _, l := range list {
		host := l.IPAddress
		if host == "" || net.ParseIP(host).IsUnspecified() {
			host = "localhost"
		}
		conn, err := dialer.DialContext(c.ctx, "tcp", net.JoinHostPort(cmp.Or(address, host), strconv.Itoa(l.Port)))
		if err != nil {
			unreachable = append(unreachable, l)
			continue
		}
		conn.Close()
	}
	if len(unreachable) == 0 {
		return c.out.print(fmt.Sprintf("Successfully connected to ports %s on node %s.", ports(list), name),
			map[string]any{"result": "ok", "node": name, "listeners": described(list)})
	}
	text := "Connection to ports of the following listeners on node " + name + " failed: \n" + strings.Join(texts(unreachable), "\n")
	return &failure{code: exitUnavailable, text: text, json: map[string]any{"result": "error", "node": name, "failures": described(unreachable)}}
}

func ports(list []listener) string {
	texts := xslices.Map(list, func(l listener) string { return strconv.Itoa(l.Port) })
	return strings.Join(texts, ", ")
}
