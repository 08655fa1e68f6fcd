package ctl

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/ctl/internal/rabbitmqadmin"
)

// programs is a bit set of RabbitMQ's command-line tools. Each tool offers its own set of commands.
type programs uint8

const (
	inCtl programs = 1 << iota
	inDiagnostics
	inQueues
	inStreams
	inPlugins
	inUpgrade

	inBoth = inCtl | inDiagnostics
)

// rabbitMQTools lists the RabbitMQ tools that share warrenctl's commands. rabbitmqadmin has a syntax and a package of its own.
var rabbitMQTools = []struct {
	name string
	is   programs
}{
	{"rabbitmqctl", inCtl}, {"rabbitmq-diagnostics", inDiagnostics}, {"rabbitmq-queues", inQueues},
	{"rabbitmq-streams", inStreams}, {"rabbitmq-plugins", inPlugins}, {"rabbitmq-upgrade", inUpgrade},
}

// IsProgram reports whether name is one of RabbitMQ's tools.
func IsProgram(name string) bool { return programOf(name) != 0 || name == rabbitmqadmin.Name }

func programOf(name string) programs {
	for _, r := range rabbitMQTools {
		if name == r.name {
			return r.is
		}
	}
	return 0
}

// has reports whether the program offers a command. Warren's own programs offer every command. They nest the rabbitmq-plugins commands
// under `plugins`, because a name such as "list" would be ambiguous at the top level.
func (t *Tool) has(c *command) bool {
	if is := programOf(t.Program); is != 0 {
		return c.tools&is != 0
	}
	return c.tools != inPlugins
}

// Knows reports whether name is a warrenctl command.
func Knows(name string) bool {
	return slices.ContainsFunc((&Tool{}).commands(), func(c *command) bool { return c.name() == name })
}

// names returns the names of the programs in the set.
func (p programs) names() string {
	var names []string
	for _, r := range rabbitMQTools {
		if p&r.is != 0 {
			names = append(names, r.name)
		}
	}
	return strings.Join(names, ", ")
}
