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

// section is what help lists commands under.
type section string

const (
	help          section = "Help"
	nodes         section = "Nodes"
	clustering    section = "Cluster"
	replication   section = "Replication"
	users         section = "Users"
	access        section = "Access control"
	observability section = "Monitoring, observability and health checks"
	parameters    section = "Parameters"
	policies      section = "Policies"
	vhosts        section = "Virtual hosts"
	configuration section = "Configuration"
	definitions   section = "Definitions"
	featureFlags  section = "Feature flags"
	operations    section = "Operations"
	queues        section = "Queues"
	plugins       section = "Plugins"
	foreign       section = "What Warren has no use for"
)

// sections in the order of help.
func sections() []section {
	return []section{
		help, nodes, clustering, replication, users, access, observability, parameters, policies, vhosts,
		configuration, definitions, featureFlags, operations, queues, plugins, foreign,
	}
}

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
