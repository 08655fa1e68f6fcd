package meta

import (
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
)

// Guard can refuse a command before this node proposes it. No meta group lock is held during calls to a Guard.
type Guard interface {
	CheckDefinition(topology.Command) error
	CheckSession(mqttstate.Open) error
}

type allowAll struct{}

func (allowAll) CheckDefinition(topology.Command) error { return nil }
func (allowAll) CheckSession(mqttstate.Open) error      { return nil }

func (c *Config) guard() Guard {
	if c.Guard == nil {
		return allowAll{}
	}
	return c.Guard
}
