package restore

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"github.com/warrenmq/warren/cmd/control"
)

// replicas returns a queue's replica count, or 0 if it is missing or invalid. The import reports an invalid count.
func (d definition) replicas() int64 {
	number, _ := d.fields["replicas"].(json.Number)
	n, _ := number.Int64()
	return n
}

// warnOfReplicas names the queues for which the cluster has too few nodes. It serves a dry run, which does not reach the import's
// own warning. The link of a fail-back does not list nodes.
func (r *run) warnOfReplicas(ctx context.Context, p *plan) error {
	var nodes []struct{}
	for _, d := range p.definitions {
		had := min(d.replicas(), cmp.Or(r.nodes, d.replicas()))
		if had <= 1 || r.result.Appended {
			continue
		}
		if nodes == nil {
			if err := r.get(ctx, control.Path("nodes"), &nodes); err != nil {
				return err
			}
		}
		if had > int64(len(nodes)) {
			r.Warn(fmt.Sprintf("the cluster has only %d node(s) for the %d replicas of %v; the queue gets the others when you add nodes", len(nodes), d.replicas(), d))
		}
	}
	return nil
}
