package cluster

import (
	"context"

	"github.com/warrenmq/warren/broker/topology"
)

// applyToLink applies a command that pauses or resumes a shovel or federation upstream.
func (d *Definitions) applyToLink(ctx context.Context, c topology.Command) (r topology.Result, err error) {
	d.cfg.Meta.View(func(t *topology.Topology) { err = t.RequireLinks() })
	if err != nil {
		return r, err
	}
	return d.apply(ctx, c)
}
