// Package plugins decides which optional protocols a node runs. Each protocol is named after the corresponding RabbitMQ plugin. Protocols
// are enabled in the configuration. An operator can override the configuration with rabbitmq-plugins, and these choices are stored in the
// data directory.
//
// The package opens no listeners. Both the node and the command-line tool use it.
package plugins

import (
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/management"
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
func Names() []string { return xslices.Map(Optional(), func(p Plugin) string { return p.Name }) }

// AllNames returns the names of All.
func AllNames() []string { return xslices.Map(All(), func(p Plugin) string { return p.Name }) }

// IsOptional reports whether name is an optional plugin.
func IsOptional(name string) bool { return slices.Contains(Names(), name) }

// All returns the plugins that can be enabled, sorted by name. Besides the optional ones, these are the built-in plugins, which always run,
// and the skipped plugins, which never run. Enabling or disabling those two kinds changes only how they are listed.
func All() []Plugin {
	all := Optional()
	skipped := xslices.Filter(management.UnsupportedPlugins(), func(p management.Plugin) bool { return management.IsHarmlessPlugin(p.Name) })
	for _, p := range append(management.Plugins(), skipped...) {
		all = append(all, Plugin{p.Name, p.Description, needs(p.Name)})
	}
	return slices.SortedFunc(slices.Values(all), func(a, b Plugin) int { return strings.Compare(a.Name, b.Name) })
}

// needs returns the main dependencies that a built-in or skipped plugin has in RabbitMQ.
func needs(name string) []string {
	switch base, suffix, _ := strings.CutLast(name, "_"); {
	case name == "rabbitmq_management", name == "rabbitmq_prometheus":
		return []string{"rabbitmq_management_agent", "rabbitmq_web_dispatch"}
	case name == "rabbitmq_federation":
		return []string{"rabbitmq_exchange_federation", "rabbitmq_federation_common", "rabbitmq_queue_federation"}
	case suffix == "management", suffix == "prometheus": // such as rabbitmq_shovel_management
		return union([]string{base, "rabbitmq_" + suffix}, needs(base), needs("rabbitmq_"+suffix))
	case suffix == "examples": // such as rabbitmq_web_mqtt_examples
		return []string{strings.Replace(base, "_web", "", 1), base}
	}
	return nil
}

// withNeeds returns the named plugins and their dependencies.
func withNeeds(names []string) (all []string) {
	for _, p := range All() {
		if slices.Contains(names, p.Name) {
			all = union(all, []string{p.Name}, p.Needs)
		}
	}
	return all
}

// WithDependencies returns the optional plugins among the named plugins and their dependencies.
func WithDependencies(names []string) (all []string) { return union(among(withNeeds(names), Names())) }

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
	for _, p := range All() {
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
