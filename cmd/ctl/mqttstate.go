package ctl

import (
	"fmt"
	"net/url"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

// mqttStateCommands returns the commands that list and delete retained messages and MQTT sessions. RabbitMQ has no such commands.
func mqttStateCommands() []*command {
	var filter string
	return []*command{
		listing{
			path: inMQTT("retained"), defaults: columns("topic qos payload_bytes"), banner: bannerFunc("Listing retained messages for vhost %q ...", itsVHost),
			query: func([]string) string { return "?topic_filter=" + url.QueryEscape(filter) },
		}.lists(command{
			use: "list_retained_messages [--vhost <vhost>] [--filter <topic filter>] [--no-table-headers] [<column> ...]", section: messages, tools: inCtl,
			short: "Lists retained MQTT messages", long: "The payload column shows the first 256 bytes. Times are in Unix milliseconds.",
			columns: columns("topic qos client_id published_at expires_at payload_bytes payload payload_encoding"),
			flags: func(f *pflag.FlagSet) {
				f.StringVar(&filter, "filter", "", "list only the topics that match this MQTT topic filter")
			},
		}),
		{
			use: "delete_retained_message [--vhost <vhost>] <topic>", minArgs: 1, maxArgs: 1, section: messages, tools: inCtl,
			short: "Deletes the retained MQTT message of a topic", long: "Current subscribers are not notified.",
			run: func(c *call, args []string) error { return deleteFromMQTT(c, "retained", "retained message", args[0]) },
		},
		listing{
			path: inMQTT("sessions"), defaults: columns("client_id connected expiry_interval"), banner: bannerFunc("Listing MQTT sessions for vhost %q ...", itsVHost),
		}.lists(command{
			use: "list_mqtt_sessions [--vhost <vhost>] [--no-table-headers] [<column> ...]", section: connections, tools: inCtl,
			short: "Lists persistent MQTT sessions",
			long: "The list includes clean sessions that have a will or a shared subscription. " +
				"The expiry interval is in seconds, and times are in Unix milliseconds.",
			columns: columns("client_id queue connected node user expiry_interval disconnected_at " +
				"expires_at has_will awaiting_pubrel awaiting_pubcomp shared_subscriptions"),
		}),
		{
			use: "delete_mqtt_session [--vhost <vhost>] <client id>", minArgs: 1, maxArgs: 1, section: connections, tools: inCtl,
			short: "Deletes an MQTT session with its subscriptions and queued messages",
			long:  "If the client is connected, its connection is closed. If the session has a will, the will is published.",
			run:   func(c *call, args []string) error { return deleteFromMQTT(c, "sessions", "MQTT session", args[0]) },
		},
	}
}

func inMQTT(collection string) func(*call, []string) []string {
	return func(c *call, _ []string) []string { return []string{"warren", "mqtt", collection, c.vhost} }
}

func deleteFromMQTT(c *call, collection, kind, name string) error {
	c.out.banner("Deleting %s %q in vhost %q ...", kind, name, c.vhost)
	err := c.node.Delete(c.ctx, control.Path("warren", "mqtt", collection, c.vhost, name), "")
	return c.succeeded(orMissing(err, &failure{code: exitData, text: fmt.Sprintf("%s '%s' not found in vhost '%s'", kind, name, c.vhost)}))
}
