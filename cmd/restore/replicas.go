package restore

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/warrenmq/warren/cmd/control"
)

// warnOfReplicas names the queues with more replicas than the cluster has nodes. It serves a dry run, which does not reach the import's
// own warning. The link of a fail-back does not list nodes.
func (r *run) warnOfReplicas(ctx context.Context, p *plan) error {
	var nodes []struct{}
	for _, d := range p.definitions {
		count, recorded := d.fields["replicas"].(json.Number)
		if !recorded || r.result.Appended {
			continue
		}
		if nodes == nil {
			if err := r.get(ctx, control.Path("nodes"), &nodes); err != nil {
				return err
			}
		}
		if n, err := count.Int64(); err == nil && n > int64(len(nodes)) { // the import reports an invalid count
			r.Warn(fmt.Sprintf("the cluster has only %d node(s) for the %d replicas of %v; it grows when you add nodes", len(nodes), n, d))
		}
	}
	return nil
}
