package definitions

import (
	"context"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
)

// deferLink postpones the import of a shovel or federation upstream until the queues, exchanges and bindings exist. A link starts as soon
// as it is stored. If it started too early, it would declare queues with the wrong arguments or drop unroutable messages.
func (i *importer) deferLink(e entry) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.links = append(i.links, e)
	return errDeferred
}

// storeParameter applies the command of a parameter entry. A shovel or upstream is stored as paused if Config.PauseLinks is set or the
// entry is marked as paused.
func (i *importer) storeParameter(ctx context.Context, e entry, c topology.Command) error {
	paused, valid := e.Object["paused"].(bool)
	set, _ := c.(topology.SetParameter)
	switch link := topology.IsLink(set.Parameter.Component); {
	case !valid && e.Object["paused"] != nil:
		return spec.Invalid("paused must be true or false")
	case paused && !link:
		return spec.Invalid("only a shovel or a federation upstream can be paused")
	case link && (paused || i.cfg.PauseLinks):
		c = topology.SetPausedParameter(set)
	}
	var reason string
	i.cfg.Topology.View(func(t *topology.Topology) { reason = spec.CheckLinkLevel(t, set.Parameter) })
	if reason != "" {
		return spec.Invalid(reason)
	}
	if err := i.change(ctx, c); err != nil {
		return err
	}
	var warnings []string
	i.cfg.Topology.View(func(t *topology.Topology) { warnings = spec.LinkWarnings(t, set.Parameter) })
	i.warn(e, warnings...)
	return nil
}

// importedPolicy is a policy or an operator policy that the import has stored.
type importedPolicy struct {
	entry       entry
	vhost, name string
	operator    bool
	definition  map[string]any
}

// warnOfMissingUpstreams warns if an imported policy names a nonexistent federation upstream or upstream set.
func (i *importer) warnOfMissingUpstreams() {
	for _, p := range i.policies {
		var warnings []string
		i.cfg.Topology.View(func(t *topology.Topology) { warnings = spec.UpstreamWarnings(t, p.vhost, p.definition) })
		i.warn(p.entry, warnings...)
	}
}
