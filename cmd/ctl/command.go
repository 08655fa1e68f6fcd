package ctl

import (
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// command is one command, under the name that RabbitMQ's tools have for it.
type command struct {
	use     string // its usage, which begins with its name
	also    string // another name of it
	short   string // what it does, in a line
	long    string // what else there is to know
	section section
	of      programs

	least, most int // arguments; most < 0: any number
	patience    int // seconds that it may take without --timeout; 0: a minute
	columns     []string
	offline     bool   // it asks no node
	format      string // that it shows its result in without --formatter; "": a table, or text

	flags func(f *pflag.FlagSet)
	run   func(c *call, args []string) error
}

// name is the command's name.
func (c *command) name() string {
	name, _, _ := strings.Cut(c.use, " ")
	return name
}

// selectsColumns reports whether the command's arguments name the columns to show.
func (c *command) selectsColumns() bool { return c.columns != nil && c.most < 0 }

// section is the topic under which the help lists a command.
type section string

const (
	help          section = "Help"
	nodes         section = "Nodes"
	clustering    section = "Cluster"
	replication   section = "Queue replicas and leaders"
	users         section = "Users"
	access        section = "Permissions"
	vhosts        section = "Virtual hosts"
	queues        section = "Queues, exchanges and bindings"
	messages      section = "Messages"
	connections   section = "Connections, channels and consumers"
	policies      section = "Policies"
	parameters    section = "Runtime parameters"
	definitions   section = "Definitions"
	healthChecks  section = "Health checks"
	observability section = "Monitoring and diagnostics"
	configuration section = "Configuration"
	featureFlags  section = "Feature flags and deprecated features"
	plugins       section = "Plugins"
	noEffect      section = "RabbitMQ commands that succeed but do nothing"
	notSupported  section = "RabbitMQ commands that are not supported"
)

// sections returns the sections in the order in which the help shows them.
func sections() []section {
	return []section{
		help, nodes, clustering, replication, users, access, vhosts, queues, messages, connections, policies, parameters,
		definitions, healthChecks, observability, configuration, featureFlags, plugins, noEffect, notSupported,
	}
}

// hasStubs reports whether the section's commands only print an explanation.
func (s section) hasStubs() bool { return s == noEffect || s == notSupported }

// commands makes all that the tool has under its name, each with flags of its own.
func (t *Tool) commands() []*command {
	return slices.DeleteFunc(everything(), func(c *command) bool { return !t.has(c) })
}

// everything is the table of all commands.
func everything() []*command {
	return slices.Concat(
		helpCommands(), userCommands(), permissionCommands(), vhostCommands(), policyCommands(), limitCommands(), parameterCommands(),
		queueCommands(), connectionCommands(), listingCommands(), liveCommands(), nodeCommands(), memberCommands(), joiningCommands(), lifecycleCommands(), awaitCommands(),
		definitionCommands(), settingCommands(), diagnosticCommands(), logCommands(), attemptCommands(), deprecationCommands(), environmentCommands(), machineCommands(), replicaCommands(), recoveryCommands(), messageCommands(), declareCommands(), foreignCommands(),
		checkCommands(), listenerCommands(), pluginCommands(), encryptionCommands(),
	)
}
