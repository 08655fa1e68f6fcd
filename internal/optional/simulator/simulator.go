// Package simulator has the optional part of management.Definitions.
package simulator

import "github.com/warrenmq/warren/broker/topology"

// Simulator knows what a node's configuration adds to a command, such as the cluster's limits.
type Simulator interface {
	// Simulate applies c to a copy of the definitions, as Apply would apply it to the cluster's.
	Simulate(t *topology.Topology, c topology.Command) (topology.Result, error)
}
