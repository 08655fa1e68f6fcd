// Package linkscope lets the supervisor of shovels and federation links list only those that a change of the definitions can affect.
package linkscope

import (
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xslices"
)

// Scope selects links of one virtual host. An empty Parameter or Resource matches every link.
type Scope struct {
	VHost     string
	Parameter string // the name of a shovel or federation upstream
	Resource  string // the name of a federated exchange or queue
}

// Lister is the optional part of worker.Provider. Spec is worker.Spec.
type Lister[Spec any] interface {
	// SpecsIn returns the results of Specs that are in a scope, without the cost of the others.
	SpecsIn(t *topology.Topology, scope Scope) []Spec
}

// Parameters returns the parameters of a component that are in the scope, sorted by name.
func (s Scope) Parameters(t *topology.Topology, component string) (list []topology.Parameter) {
	if s.Parameter != "" {
		if p, found := t.Parameter(s.VHost, component, s.Parameter); found {
			list = append(list, p)
		}
		return list
	}
	return xslices.Filter(t.ParametersIn(s.VHost), func(p topology.Parameter) bool { return p.Component == component })
}
