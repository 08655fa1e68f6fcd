package ctl

import (
	"slices"
	"strings"
)

// programs are names that the binary answers to, by the commands they have.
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

// rabbitMQTools lists the names of RabbitMQ's command-line tools.
var rabbitMQTools = []struct {
	name string
	is   programs
}{
	{"rabbitmqctl", inCtl}, {"rabbitmq-diagnostics", inDiagnostics}, {"rabbitmq-queues", inQueues},
	{"rabbitmq-streams", inStreams}, {"rabbitmq-plugins", inPlugins}, {"rabbitmq-upgrade", inUpgrade},
}

// IsProgram tells whether a process of that name is one of RabbitMQ's tools.
func IsProgram(name string) bool { return programOf(name) != 0 }

func programOf(name string) programs {
	for _, r := range rabbitMQTools {
		if name == r.name {
			return r.is
		}
	}
	return 0
}

// has tells whether a program has a command. All others than RabbitMQ's have every
// command; those of rabbitmq-plugins, whose names say little alone, follow `plugins`.
func (t *Tool) has(c *command) bool {
	if is := programOf(t.Program); is != 0 {
		return c.tools&is != 0
	}
	return c.tools != inPlugins
}

// Knows tells whether name is a command that warrenctl has.
func Knows(name string) bool {
	return slices.ContainsFunc((&Tool{}).commands(), func(c *command) bool { return c.name() == name })
}

// names lists the programs that have a command.
func (p programs) names() string {
	var names []string
	for _, r := range rabbitMQTools {
		if p&r.is != 0 {
			names = append(names, r.name)
		}
	}
	return strings.Join(names, ", ")
}
