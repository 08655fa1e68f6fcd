package ctl

import (
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// command describes one subcommand. Names follow RabbitMQ's tools.
type command struct {
	use     string // usage line, starting with the command's name
	alias   string
	short   string // one-sentence description
	long    string // additional help paragraphs, separated by blank lines
	section section
	tools   programs // the RabbitMQ tools that have the command

	minArgs, maxArgs int // a negative maxArgs means no limit
	defaultTimeout   int // default for --timeout, in seconds; 0 means one minute
	columns          []string
	offline          bool   // true if the command does not contact a node
	whileStarting    bool   // true for a health check that also runs on a node that is still starting
	allVHosts        bool   // true if the command covers all virtual hosts unless --vhost is given
	format           string // default for --formatter; "" means a table or text

	flags func(f *pflag.FlagSet)
	run   func(c *call, args []string) error
}

func (c *command) name() string {
	name, _, _ := strings.Cut(c.use, " ")
	return name
}

// selectsColumns reports whether the command's arguments name the columns to show.
func (c *command) selectsColumns() bool { return c.columns != nil && c.maxArgs < 0 }

// section is a heading in the help's list of commands.
type section string

const (
	help           section = "Help"
	nodes          section = "Nodes"
	clustering     section = "Cluster"
	replication    section = "Queue replicas and leaders"
	users          section = "Users"
	access         section = "Permissions"
	vhosts         section = "Virtual hosts"
	queues         section = "Queues, exchanges and bindings"
	messages       section = "Messages"
	streams        section = "Streams"
	connections    section = "Connections, channels and consumers"
	policies       section = "Policies"
	parameters     section = "Runtime parameters"
	definitions    section = "Definitions"
	standbySection section = "Warm standby"
	healthChecks   section = "Health checks"
	observability  section = "Monitoring and diagnostics"
	configuration  section = "Configuration"
	featureFlags   section = "Feature flags and deprecated features"
	pluginSection  section = "Plugins"
	partial        section = "RabbitMQ commands that are partly supported"
	noEffect       section = "RabbitMQ commands that succeed but do nothing"
	notSupported   section = "RabbitMQ commands that are not supported"
)

// sections returns the help sections in display order.
func sections() []section {
	return []section{
		help, nodes, clustering, replication, users, access, vhosts, queues, messages, streams, connections, policies, parameters,
		definitions, standbySection, healthChecks, observability, configuration, featureFlags, pluginSection, partial, noEffect, notSupported,
	}
}

// hasStubs reports whether the section lists RabbitMQ commands that, for all or most input, only explain why they do nothing in Warren.
func (s section) hasStubs() bool { return s == partial || s == noEffect || s == notSupported }

// commands returns the commands offered under the name that the tool was run as, such as rabbitmqctl. Each call creates new flag variables.
func (t *Tool) commands() []*command {
	return slices.DeleteFunc(allCommands(), func(c *command) bool { return !t.has(c) })
}

// allCommands returns the commands of every tool.
func allCommands() []*command {
	return slices.Concat(
		helpCommands(), userCommands(), permissionCommands(), topicPermissionCommands(), vhostCommands(), traceCommands(), policyCommands(),
		limitCommands(), parameterCommands(), queueCommands(), connectionCommands(), liveCommands(), nodeCommands(),
		memberCommands(), joiningCommands(), lifecycleCommands(), awaitCommands(),
		definitionCommands(), settingCommands(), diagnosticCommands(), logCommands(), attemptCommands(), deprecationCommands(), environmentCommands(),
		machineCommands(), replicaCommands(), recoveryCommands(), messageCommands(), scheduleCommands(), declareCommands(), stubCommands(),
		startupCommands(), checkCommands(), listenerCommands(), pluginCommands(), encryptionCommands(), mqttStateCommands(), protocolConnectionCommands(),
		migrateCommands(), doctorCommands(), findCommands(), explainRouteCommands(), streamingCommands(), streamCommands(), standbyCommands(),
	)
}
