package spec

import (
	"github.com/warrenmq/warren/broker/federation"
	"github.com/warrenmq/warren/broker/topology"
)

// LinkWarnings returns a warning if x is a shovel or federation upstream that cannot run at the cluster's level.
func LinkWarnings(t *topology.Topology, x topology.Parameter) []string {
	if !topology.IsLink(x.Component) || t.RequireLinks() == nil {
		return nil
	}
	return storedOnly("it cannot run until all nodes are upgraded, and must then be resumed")
}

// UpstreamWarnings returns a warning if a policy definition names a nonexistent federation upstream or upstream set.
func UpstreamWarnings(t *topology.Topology, vhost string, definition map[string]any) []string {
	return federation.PolicyWarnings(t, vhost, definition)
}
