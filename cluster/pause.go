package cluster

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/broker/topology"
)

// pauseQueue pauses or resumes a queue and waits until the queue's leader has applied the change. It waits even if the definition is
// already up to date, because an earlier call may have updated the definition and timed out before the leader applied the change.
func (d *Definitions) pauseQueue(ctx context.Context, c topology.PauseQueue) (r topology.Result, err error) {
	d.View(func(t *topology.Topology) { err = t.RequirePausing() })
	if err != nil {
		return r, err
	}
	if r, err = d.apply(ctx, c); err != nil {
		return r, err
	}
	if err := d.reconfigure(ctx, r.Queue); err != nil {
		return r, fmt.Errorf("the change to queue %q is stored, and takes effect when its leader responds: %w", c.Name, err)
	}
	return r, nil
}

// applyToLink applies a command that pauses or resumes a shovel or federation upstream.
func (d *Definitions) applyToLink(ctx context.Context, c topology.Command) (r topology.Result, err error) {
	d.cfg.Meta.View(func(t *topology.Topology) { err = t.RequireLinks() })
	if err != nil {
		return r, err
	}
	return d.apply(ctx, c)
}
