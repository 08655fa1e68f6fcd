package spec

import (
	"reflect"
	"strings"

	"github.com/warrenmq/warren/broker/federation"
	"github.com/warrenmq/warren/broker/shovel"
	"github.com/warrenmq/warren/broker/topology"
)

// LinkWarnings returns a warning if x is a shovel or federation upstream that cannot run at the cluster's level.
func LinkWarnings(t *topology.Topology, x topology.Parameter) []string {
	if !topology.IsLink(x.Component) || t.RequireLinks() == nil {
		return nil
	}
	return storedOnly("it cannot run until all nodes are upgraded, and must then be resumed")
}

// linkReview is the result of validating a shovel, an upstream or an upstream set. It is empty for invalid and other parameters.
type linkReview struct {
	faults, warnings []string
	newSyntax        bool
}

func reviewLink(x topology.Parameter) linkReview {
	switch x.Component {
	case topology.ShovelComponent:
		if d, err := shovel.Parse(x.Name, x.Value); err == nil {
			return linkReview{d.Faults, d.Warnings, d.NewSyntax}
		}
	case federation.UpstreamComponent, federation.SetComponent:
		if r, err := federation.ReviewParameter(x); err == nil {
			return linkReview{nil, r.Warnings, r.NewSyntax}
		}
	}
	return linkReview{}
}

// CheckLinkLevel returns a reason to refuse a link parameter during a rolling upgrade, or "". Each node parses the stored parameter itself,
// so a link that only this release understands would stop when it moves to an older node. Below level 3, no link runs on any node.
func CheckLinkLevel(t *topology.Topology, x topology.Parameter) (reason string) {
	err := t.RequireLevel(shovel.NewSyntaxLevel, "this definition has a URI, a key or a value that older nodes refuse, so it")
	if err == nil || t.RequireLinks() != nil || !reviewLink(x).newSyntax {
		return ""
	}
	return "Validation failed\n\n" + err.Error() + "\n"
}

// CheckNewLink returns a reason to refuse a link parameter that a user sets, or "". Imports must not call it: their definitions may come
// from RabbitMQ or an earlier release, which ran them despite these faults. For the same reason, setting the stored value again is allowed.
func CheckNewLink(t *topology.Topology, x topology.Parameter) (reason string) {
	stored, exists := t.Parameter(x.VHost, x.Component, x.Name)
	if exists && reflect.DeepEqual(stored.Value, x.Value) {
		return ""
	}
	if faults := reviewLink(x).faults; len(faults) > 0 {
		return "Validation failed\n\n" + strings.Join(faults, "\n") + "\n"
	}
	return CheckLinkLevel(t, x)
}

// UpstreamWarnings returns a warning if a policy definition names a nonexistent federation upstream or upstream set.
func UpstreamWarnings(t *topology.Topology, vhost string, definition map[string]any) []string {
	return federation.PolicyWarnings(t, vhost, definition)
}

func shovelCommand(x topology.Parameter) (topology.Command, string) {
	if _, err := shovel.Parse(x.Name, x.Value); err != nil {
		return nil, "Validation failed\n\n" + err.Error() + "\n"
	}
	return topology.SetParameter{Parameter: x}, ""
}

// ShovelPauseWarnings returns the warnings for pausing a shovel.
func ShovelPauseWarnings(x topology.Parameter) []string {
	if d, err := shovel.Parse(x.Name, x.Value); err == nil && d.HasTemporarySource() {
		return []string{"a paused shovel misses the messages of its source exchange; to keep them, bind a durable queue and use it as the source"}
	}
	return nil
}

// federationCommand validates an upstream or an upstream set.
func federationCommand(x topology.Parameter) (topology.Command, string) {
	if _, err := federation.ReviewParameter(x); err != nil {
		return nil, "Validation failed\n\n" + err.Error() + "\n"
	}
	return topology.SetParameter{Parameter: x}, ""
}
