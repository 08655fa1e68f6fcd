package spec

import (
	"github.com/warrenmq/warren/broker/federation"
	"github.com/warrenmq/warren/broker/topology"
)

// federationCommand validates an upstream or an upstream set.
func federationCommand(x topology.Parameter) (topology.Command, string) {
	if _, err := federation.ReviewParameter(x); err != nil {
		return nil, "Validation failed\n\n" + err.Error() + "\n"
	}
	return topology.SetParameter{Parameter: x}, ""
}
