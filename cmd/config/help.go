package config

import (
	"fmt"
	"slices"
	"strings"
)

// HelpWidth is the maximum length of a line of help.
const HelpWidth = 100

// Topic is a page of `warren help`. Each setting is listed in exactly one topic.
type Topic struct {
	Name, Summary string

	introduction string // introductory text, one paragraph per line; indented lines are not wrapped
}

// Topics returns the help topics in display order.
func Topics() []Topic {
	return []Topic{
		{"settings", "Configuration files, environment variables and encrypted values",
			"You can set each setting with a flag, an environment variable or a key in a configuration file. " +
				"Flags override WARREN_* variables, which override RABBITMQ_* variables, which override files. " +
				"Each flag has a variable with the same name, in uppercase and with the prefix WARREN_. " +
				"For example, the variable for --cluster-name is WARREN_CLUSTER_NAME.\n\n" +
				"Configuration files use the rabbitmq.conf format. Sizes accept units such as MB and MiB. Durations accept units such as 30s, 10m and 7d."},
		{"node", "Node name, data directory and AMQP listeners", ""},
		{"cluster", "Cluster formation, replication and cluster-wide limits",
			"To form a cluster of three nodes, run this command on each node, with the same secret:\n\n" +
				"  warren server --seeds n1:7946,n2:7946,n3:7946 --expect 3 --secret-file /etc/warren/secret"},
		{"tls", "TLS for AMQP clients, shovels and federation",
			"To accept AMQP connections over TLS:\n\n" +
				"  warren server --tls-listen :5671 --tls-cert server.pem --tls-key server.key\n\n" +
				"STOMP, MQTT and the stream protocol use the same certificate. For HTTPS, see the management and metrics topics. " +
				"For TLS between nodes, see the cluster topic."},
		{"protocols", "Turning on STOMP, MQTT, WebSocket and the stream protocol",
			"These protocols are off until a listener address, the list below or the command rabbitmq-plugins enable turns them on:\n\n" +
				"  warren server --enabled-plugins rabbitmq_stomp,rabbitmq_mqtt\n\n" +
				"For their settings, see the topics stomp, mqtt, stream and websocket."},
		{"stomp", "STOMP listeners, logins and limits", "To accept STOMP connections:\n\n  warren server --stomp-listen :61613"},
		{"mqtt", "MQTT listeners, logins, sessions and limits", "To accept MQTT connections:\n\n  warren server --mqtt-listen :1883"},
		{"stream", "Stream protocol listeners, advertised addresses and limits",
			"To accept clients of the stream protocol:\n\n  warren server --stream-listen :5552"},
		{"websocket", "STOMP, MQTT and AMQP over WebSocket",
			"The management port serves /ws/stomp while STOMP is on, /ws/mqtt while MQTT is on, and /ws/amqp while rabbitmq_web_amqp is enabled. " +
				"Web STOMP and Web MQTT add ports of their own, as in RabbitMQ. Web AMQP has a port of its own if you set an address."},
		{"xmpp", "The gateway to an XMPP server",
			"To connect to an XMPP server as an external component:\n\n" +
				"  warren server --xmpp-server localhost:5347 --xmpp-domain amqp.example.org \\\n" +
				"    --xmpp-secret-file secret --xmpp-user xmpp --xmpp-allow-senders '*@example.org'\n\n" +
				"One node of the cluster connects, and another node with these settings takes over when it fails."},
		{"events", "The event exchange and message interceptors",
			"To publish events to the exchange amq.rabbitmq.event:\n\n  warren server --enabled-plugins rabbitmq_event_exchange"},
		{"auth", "Logins, passwords and authentication backends", "The external backends have their own topics: auth-http, ldap and oauth2."},
		{"auth-http", "Authentication through an HTTP service", "To enable this backend, add http to --auth-backends."},
		{"ldap", "Authentication through LDAP", "To enable this backend, add ldap to --auth-backends."},
		{"oauth2", "Authentication with OAuth 2 tokens", "To enable this backend, add oauth2 to --auth-backends."},
		{"definitions", "Default user, default virtual host and definitions import", ""},
		{"limits", "Limits and timeouts for connections, channels and messages", ""},
		{"resources", "Memory and disk alarms, buffers, rate limits and the object store", ""},
		{"management", "Management UI and HTTP API", ""},
		{"metrics", "Prometheus metrics, health probes and tracing", ""},
		{"logging", "Log levels, log files and syslog", ""},
	}
}

// Help returns the text of the topic, with all of its settings.
func (t Topic) Help() string {
	var b strings.Builder
	b.WriteString(t.Summary + "\n")
	if t.introduction != "" {
		b.WriteString("\n")
	}
	for line := range strings.Lines(t.introduction) {
		if strings.HasPrefix(line, " ") {
			b.WriteString(line)
		} else {
			b.WriteString(wrap("", line))
		}
	}
	if !strings.HasSuffix(b.String(), "\n") {
		b.WriteString("\n")
	}
	if t.Name == "settings" {
		b.WriteString("\nConfiguration files:\n\n  --config list\n" + wrap(descriptionIndent, configMeaning))
		b.WriteString("\n  --lenient-config\n" + wrap(descriptionIndent, lenientMeaning))
	}
	parts := slices.DeleteFunc(New().parts(), func(p part) bool { return p.topic != t.Name })
	for _, part := range parts {
		if len(parts) > 1 || t.Name == "settings" {
			fmt.Fprintf(&b, "\n%s:\n", part.title)
		}
		for _, row := range part.rows {
			b.WriteString("\n" + row.help())
		}
	}
	return b.String()
}

const descriptionIndent = "      "

// help returns the setting's entry in its topic.
func (s *Setting) help() string {
	keys := strings.ReplaceAll(strings.Join(s.documentedKeys(), ", "), "$", "*")
	text := wrap(descriptionIndent, strings.ReplaceAll(s.Meaning, "`", ""))
	if s.Default != "" {
		text += wrap(descriptionIndent, "Default: "+s.Default)
	}
	if s.Flag == "" {
		return wrap("  ", keys+" (configuration file only)") + text
	}
	text = "  --" + s.Flag + " " + s.Value.Type() + "\n" + text + wrap(descriptionIndent, "Configuration file: "+keys)
	if s.mayBeInFile() {
		text += "\n  --" + s.Flag + "-file path\n" + wrap(descriptionIndent, fileMeaning(s.Flag))
	}
	return text
}

// wrap breaks text into indented lines of at most HelpWidth columns.
func wrap(indent, text string) string {
	var lines strings.Builder
	line := indent
	for word := range strings.FieldsSeq(text) {
		switch {
		case line == indent:
			line += word
		case len(line)+1+len(word) <= HelpWidth:
			line += " " + word
		default:
			lines.WriteString(line + "\n")
			line = indent + word
		}
	}
	return lines.String() + line + "\n"
}
