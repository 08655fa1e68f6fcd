package ctl

import (
	"fmt"
	"strings"

	"github.com/warrenmq/warren/internal/xslices"
)

// everydayCommands are the commands on the first page of help. Each description fits on one line.
var everydayCommands = []struct{ name, description string }{
	{"doctor", "Finds what is wrong, and says what to do about it"},
	{"status", "Shows the state of this node"},
	{"cluster_status", "Shows the nodes and the health of the cluster"},
	{"list_queues", "Lists queues and their message counts"},
	{"list_connections", "Lists client connections"},
	{"list_messages", "Shows a queue's messages without consuming them"},
	{"publish", "Publishes messages"},
	{"consume", "Consumes and prints messages"},
	{"requeue_messages", "Sends dead letters back to their queues"},
	{"purge_queue", "Deletes all ready messages from a queue"},
	{"add_user", "Creates a user"},
	{"set_permissions", "Gives a user access to a virtual host"},
	{"set_policy", "Applies settings to matching queues and exchanges"},
	{"backup", "Saves definitions and messages"},
}

// topic is a name for one or more sections, which `help <topic>` lists. If a command has the same name, help shows the command.
type topic struct {
	name     string
	sections []section
}

var topics = []topic{
	{"nodes", []section{nodes}},
	{"cluster", []section{clustering, replication}},
	{"users", []section{users, access}},
	{"vhosts", []section{vhosts}},
	{"queues", []section{queues}},
	{"messages", []section{messages}},
	{"streams", []section{streams}},
	{"connections", []section{connections}},
	{"policies", []section{policies, parameters}},
	{"definitions", []section{definitions}},
	{"standby", []section{standbySection}},
	{"checks", []section{healthChecks}},
	{"monitoring", []section{observability}},
	{"configuration", []section{configuration, featureFlags}},
	{"plugins", []section{pluginSection}},
	{"rabbitmq", []section{partial, noEffect, notSupported}},
}

// allTopics is the argument of help that lists every command.
const allTopics = "all"

func topicNames() []string {
	return xslices.Map(topics, func(t topic) string { return t.name })
}

// firstPage returns the help that fits on one screen. RabbitMQ's tools list all their commands instead, as the originals do.
func (t *Tool) firstPage() string {
	if IsProgram(t.Program) {
		return t.overview()
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Usage: %s [--vhost <vhost>] [--url <url>] <command> [<command options>]\n\n", t.Program)
	b.WriteString("Commands run against the local node, unless --url names a remote one.\n\nEveryday commands:\n")
	entry := func(name, description string) { fmt.Fprintf(&b, "%s%-26s%s\n", indent, name, description) }
	for _, c := range everydayCommands {
		entry(c.name, c.description)
	}
	b.WriteString("\nMore help:\n")
	entry(t.Program+" help <command>", "Shows a command's options and examples")
	entry(t.Program+" help <topic>", "Lists the commands of a topic")
	entry(t.Program+" help "+allTopics, "Lists every command")
	b.WriteString("\n" + wrap("Topics: "+strings.Join(topicNames(), ", "), "", indent))
	return strings.TrimSuffix(b.String(), "\n")
}

// topicPage lists the commands of a topic. It returns "" if there is no such topic, or if the tool has none of its commands.
func (t *Tool) topicPage(name string) string {
	if name == allTopics {
		return t.overview() + "\n"
	}
	return t.list(xslices.Find(topics, func(t topic) bool { return t.name == name }).sections, true)
}
