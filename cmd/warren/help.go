package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/warrenmq/warren/cmd/config"
)

// addHelpTopics makes `warren help TOPIC` print a topic, and lists the topics in the root command's help.
func addHelpTopics(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	commands := root.Commands()
	help := commands[slices.IndexFunc(commands, func(c *cobra.Command) bool { return c.Name() == "help" })]
	help.Use, help.Short, help.Long = "help [COMMAND|TOPIC]", "Show help for a command or a topic", ""
	commandHelp, completeCommand := help.Run, help.ValidArgsFunction
	help.Run = func(cmd *cobra.Command, args []string) {
		for _, topic := range config.Topics() {
			if len(args) > 0 && args[0] == topic.Name {
				fmt.Fprint(cmd.OutOrStdout(), topic.Help())
				return
			}
		}
		commandHelp(cmd, args)
	}
	help.ValidArgsFunction = func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		names, directive := completeCommand(cmd, args, prefix)
		for _, topic := range config.Topics() {
			if len(args) == 0 && strings.HasPrefix(topic.Name, prefix) {
				names = append(names, cobra.CompletionWithDesc(topic.Name, topic.Summary))
			}
		}
		return names, directive
	}
	// Do not use a usage template. It would link text/template, which keeps the linker from removing unused methods (see TAGS in the Makefile).
	usage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		err := usage(cmd)
		if !cmd.HasParent() { // subcommands inherit this function
			cmd.Print("\n" + topicList())
		}
		return err
	})
}

func topicList() string {
	var b strings.Builder
	b.WriteString("Help topics for server settings (warren help TOPIC):\n")
	for _, topic := range config.Topics() {
		fmt.Fprintf(&b, "  %-12s %s\n", topic.Name, topic.Summary)
	}
	return b.String()
}

// setHelp replaces a command's generated help with text. The generated help would list a flag for every setting.
func setHelp(cmd *cobra.Command, text string) {
	cmd.SetHelpFunc(func(cmd *cobra.Command, _ []string) { fmt.Fprint(cmd.OutOrStdout(), text) })
}

const serverHelp = `Run a Warren node. Without any settings, it runs as a single-node broker.

Usage:
  warren server [flags] [-detached]    -detached runs it in the background, with a log file

Examples:
  # Run a single node. On localhost, log in as guest with the password guest.
  warren server

  # Use an existing RabbitMQ configuration file.
  warren server --config /etc/rabbitmq/rabbitmq.conf

  # Form a cluster of three nodes. Run this on each node, with the same secret.
  warren server --seeds n1:7946,n2:7946,n3:7946 --expect 3 --secret-file /etc/warren/secret

Node:
  --config list          Configuration files or directories (default: /etc/warren or /etc/rabbitmq)
  --name text            Node name, unique in the cluster (default: the host name)
  --data path            Data directory (default: data/<name>)
  --log-level level      debug, info, warning, error or none (default: info)

Listeners:
  --listen addresses     AMQP (default: :5672)
  --stomp-listen list    STOMP, such as :61613 (default: off)
  --mqtt-listen list     MQTT, such as :1883 (default: off)
  --management address   Management UI and HTTP API (default: :15672)
  --metrics address      Prometheus metrics and health probes (default: :15692)

Cluster:
  --seeds list           Addresses of other nodes, as host:7946, comma separated
  --expect number        Number of nodes that form a new cluster; omit it to join an existing one
  --secret-file path     File with the cluster's shared secret, at least 16 bytes long
  --default-user text    User to create in a new cluster (default: guest)
  --default-pass text    Password of the default user (default: guest)

Each flag also has an environment variable (--log-level is WARREN_LOG_LEVEL) and a file key. Flags
override variables, which override files. "warren config show" prints the effective settings.

`

const configCheckHelp = `Validate the configuration without starting a node. Exits with status 1 if there are errors.

Usage:
  warren config check [FILE|DIRECTORY]... [flags]

Without arguments, the command checks the files that "warren server" would read. It also reads
certificates and tests file permissions, so run it on the node's machine and as the node's user.
If object_store is set, it writes, reads, lists and deletes a temporary object there,
and warns if the bucket has versioning enabled.
It accepts all flags of "warren server". Run "warren help" for the topics that describe them.

Examples:
  warren config check
  warren config check /etc/rabbitmq/rabbitmq.conf
`

const configShowHelp = `Print the effective value of each setting and its source. Secrets are masked.

Usage:
  warren config show [flags]

The command reads the same files and environment variables as "warren server", and accepts the same
flags. Run "warren help" for the topics that describe them. It does not contact a running node.

Examples:
  warren config show
  warren config show --config /etc/rabbitmq/rabbitmq.conf
`
