// Package plugins decides which optional protocols a node runs. Each protocol is named after the corresponding RabbitMQ plugin. Protocols
// are enabled in the configuration. An operator can override the configuration with rabbitmq-plugins, and these choices are stored in the
// data directory.
//
// The package opens no listeners. Both the node and the command-line tool use it.
package plugins

import (
	"regexp"
	"slices"

	"github.com/warrenmq/warren/internal/xslices"
)

// The names of the optional plugins.
const (
	EventExchange    = "rabbitmq_event_exchange"
	MQTT             = "rabbitmq_mqtt"
	STOMP            = "rabbitmq_stomp"
	Stream           = "rabbitmq_stream"
	StreamManagement = "rabbitmq_stream_management"
	WebAMQP          = "rabbitmq_web_amqp"
	WebMQTT          = "rabbitmq_web_mqtt"
	WebSTOMP         = "rabbitmq_web_stomp"
)

// Plugin is a protocol or a feature that is off until an operator turns it on.
type Plugin struct {
	Name, Description string
	Needs             []string // dependencies, including indirect ones
}

// Optional returns the plugins that can be turned on and off, sorted by name. Dependencies come first.
func Optional() []Plugin {
	return []Plugin{
		{EventExchange, "Publishes events to the exchange amq.rabbitmq.event", nil},
		{MQTT, "MQTT 3.1, 3.1.1 and 5.0", nil},
		{STOMP, "STOMP 1.0 to 1.2", nil},
		{Stream, "The stream protocol", nil},
		{StreamManagement, "Turns on rabbitmq_stream; its HTTP routes are built in", []string{Stream}},
		{WebAMQP, "AMQP 0-9-1 over WebSocket, at /ws/amqp on the management port, and on the ports of web_amqp.*", nil},
		{WebMQTT, "MQTT over WebSocket on a port of its own", []string{MQTT}},
		{WebSTOMP, "STOMP over WebSocket on a port of its own", []string{STOMP}},
	}
}

// Names returns the names of the optional plugins.
func Names() []string {
	return xslices.Map(Optional(), func(p Plugin) string { return p.Name })
}

// IsOptional reports whether name is an optional plugin.
func IsOptional(name string) bool { return slices.Contains(Names(), name) }

// WithDependencies returns the named optional plugins and their dependencies.
func WithDependencies(names []string) (all []string) {
	for _, p := range Optional() {
		if slices.Contains(names, p.Name) {
			all = append(append(all, p.Name), p.Needs...)
		}
	}
	return union(all)
}

// WithExampleProtocols adds the protocol of each example plugin to names. Warren has no example pages, but in RabbitMQ, enabling
// rabbitmq_web_stomp_examples also enables rabbitmq_web_stomp.
func WithExampleProtocols(names []string) []string {
	all := slices.Clone(names)
	for _, protocol := range []string{WebMQTT, WebSTOMP} {
		if slices.Contains(names, protocol+"_examples") && !slices.Contains(names, protocol) {
			all = append(all, protocol)
		}
	}
	return all
}

// WithDependents returns the named plugins and all plugins that depend on them.
func WithDependents(names []string) []string {
	all := slices.Clone(names)
	for _, p := range Optional() {
		if slices.ContainsFunc(p.Needs, func(needed string) bool { return slices.Contains(names, needed) }) {
			all = append(all, p.Name)
		}
	}
	return union(all)
}

var (
	comment = regexp.MustCompile(`[%#].*`)
	word    = regexp.MustCompile(`\w[\w-]*`)
)

// Parse returns the plugin names in a setting, which is a comma-separated list or an Erlang list. For a file, use ParseFile.
func Parse(text string) []string { return word.FindAllString(comment.ReplaceAllString(text, ""), -1) }

// Without returns the names that are not in remove.
func Without(names, remove []string) []string {
	return slices.DeleteFunc(append([]string{}, names...), func(name string) bool { return slices.Contains(remove, name) })
}

// union returns the sorted, distinct names of all lists.
func union(lists ...[]string) []string {
	all := slices.Concat(lists...)
	slices.Sort(all)
	return slices.Compact(all)
}

// among returns the names that are also in keep.
func among(names, keep []string) []string { return Without(names, Without(names, keep)) }
