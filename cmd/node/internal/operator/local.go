// Package operator implements the interfaces through which the HTTP API inspects and controls a node and its cluster.
package operator

import (
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cmd/node/internal/clients"
	"github.com/warrenmq/warren/cmd/node/internal/endpoints"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/cmd/process"
)

// Local implements management.Local.
type Local struct {
	*clients.Clients
	*Process
	*Commands
	*Replication
}

// Log is the part of node.Log that operators use.
type Log interface {
	SetLevel(name string) error
	Reopen() error
	Recent(after uint64, most int) (lines []string, ever uint64)
	Places() []string
}

// Commands runs admin commands.
type Commands struct {
	Alarms      *alarm.Alarms
	Endpoints   *endpoints.Set
	Ineligible  *nodestate.Ineligibility
	EmptyCaches func()
	Logs        Log // nil if an embedding program manages logging
}

// Obey runs an admin command.
func (c *Commands) Obey(o management.AdminCommand, value string) error {
	switch o {
	case management.SetWatermark:
		return setLimit(value, alarm.ParseWatermark, c.Alarms.SetWatermark)
	case management.SetDiskFreeLimit:
		return setLimit(value, alarm.ParseDiskFreeLimit, c.Alarms.SetDiskFreeLimit)
	case management.FreeMemory:
		c.EmptyCaches()
		process.ReleaseMemory()
		return nil
	case management.SuspendListeners:
		return c.Endpoints.Suspend()
	case management.ResumeListeners:
		if c.Ineligible.Is(nodestate.Maintenance) {
			return errors.New("the node is in maintenance mode; run warrenctl revive first")
		}
		return c.Endpoints.Resume()
	}
	switch {
	case c.Logs == nil:
		return errors.New("the log is managed by the program that embeds this node")
	case o == management.SetLogLevel:
		return c.Logs.SetLevel(value)
	case o == management.RotateLog:
		return c.Logs.Reopen()
	}
	return fmt.Errorf("this node does not support the admin command %s", o)
}

// setLimit parses and sets a memory or disk limit.
func setLimit(text string, parse func(string) (alarm.Limit, error), set func(alarm.Limit)) error {
	l, err := parse(text)
	if err == nil {
		set(l)
	}
	return err
}

// Log returns the newest lines of the node's log.
func (c *Commands) Log(after uint64, most int) (lines []string, ever uint64) {
	if c.Logs == nil {
		return nil, 0
	}
	return c.Logs.Recent(after, most)
}
