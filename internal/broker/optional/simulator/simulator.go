// Package simulator has the optional part of management.Definitions.
package simulator

import "github.com/warrenmq/warren/broker/topology"

// Simulator knows what a node's configuration adds to a command, such as the cluster's limits.
type Simulator interface {
	// Copy returns a private copy of the definitions, without the cluster's level. It does not delay other readers or the meta group.
	Copy() (*topology.Topology, error)
	// Simulate applies c to a copy of the definitions, as Apply would apply it to the cluster's.
	Simulate(t *topology.Topology, c topology.Command) (topology.Result, error)
}
