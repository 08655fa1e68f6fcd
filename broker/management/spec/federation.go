package spec

import (
	"github.com/warrenmq/warren/broker/federation"
	"github.com/warrenmq/warren/broker/topology"
)

// federationCommand validates an upstream or an upstream set.
func federationCommand(x topology.Parameter) (topology.Command, string) {
	var err error
	if x.Component == federation.SetComponent {
		err = federation.CheckSet(x.Name, x.Value)
	} else {
		_, err = federation.ParseUpstream(x.Name, x.Value)
	}
	if err != nil {
		return nil, "Validation failed\n\n" + err.Error() + "\n"
	}
	return topology.SetParameter{Parameter: x}, ""
}
