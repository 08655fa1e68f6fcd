// Package remedy describes the changing commands that a finding, a status or an error advises, in a form that a program can run.
package remedy

import (
	"cmp"
	"strings"

	"github.com/warrenmq/warren/internal/errcode"
)

// The conditions of a Command, which only an operator can judge. A command without one is always right to run.
const (
	DataLost         = "data_lost" // every node that is down, and every missing directory or file, is gone for good
	OtherClusterLost = "other_cluster_lost"
	Intended         = "intended" // an operator's choice, or a temporary relief
	Lasts            = "lasts"    // the state does not end by itself
)

// Command is one run of warrenctl. A value that only an operator can choose is a placeholder: NAME, VHOST, URL, FILE or PATTERN.
type Command struct {
	Args         []string `json:"args"`
	Node         string   `json:"node,omitempty"`          // the node that must run it; any node if empty
	OtherCluster bool     `json:"other_cluster,omitempty"` // it runs on the other cluster of the standby pair
	If           string   `json:"if,omitempty"`            // commands with the same condition run in order, and the others are alternatives
}

// Run returns the command with the words of line, which must be a literal for the test in cmd/ctl. Each word %s takes the next value.
// Write -- before a positional value. It is kept only if a value could be mistaken for a flag.
func Run(condition, line string, values ...string) Command {
	if !strings.Contains(" "+strings.Join(values, " "), " -") {
		line = strings.Replace(line, " -- ", " ", 1)
	}
	args := strings.Fields(line)
	for i, word := range args {
		if word == "%s" {
			args[i], values = values[0], values[1:]
		}
	}
	return Command{Args: args, If: condition}
}

// On returns the command for the given node.
func (c Command) On(node string) Command { return Command{c.Args, node, c.OtherCluster, c.If} }

// OnOther returns the command for the other cluster of the pair if other is true, and otherwise for this one.
func (c Command) OnOther(other bool) Command { return Command{c.Args, c.Node, other, c.If} }

// With attaches the commands that err's text advises, in the way of errcode.With.
func With(err error, commands ...Command) error {
	return errcode.With(err, errcode.Details{Remedy: &commands})
}

// Of returns the commands that err advises.
func Of(err error) []Command {
	commands, _ := errcode.Of(err).Remedy.(*[]Command)
	return *cmp.Or(commands, new([]Command))
}
