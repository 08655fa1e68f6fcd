package reset

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/topology"
)

// identityParameters are the global parameters that a standby keeps. A test compares them with those that package topology does not copy.
var identityParameters = []string{"cluster_name", "cluster_tags", "internal_cluster_id", "imported_definition_hash_value"}

// kept names the objects that survive an operation. A reset keeps none.
type kept struct{ users, globalParameters []string }

func (k kept) losesParameter(p topology.Parameter) bool {
	return p.VHost != "" || !slices.Contains(k.globalParameters, p.Name)
}

// UserData describes the data that a reset would delete, or returns "" if there is none.
func (r *Resetter) UserData(ctx context.Context) (string, error) { return r.userData(ctx, kept{}) }

// ReplacedData is like UserData, for a cluster that becomes a standby. A standby keeps its identity, such as its name, and its local users.
func (r *Resetter) ReplacedData(ctx context.Context, localUsers []string) (string, error) {
	return r.userData(ctx, kept{users: localUsers, globalParameters: identityParameters})
}

// EmptyAfterStop reports whether a stopped node is alone and still has no user data. UserData must have returned "" before the stop.
func (r *Resetter) EmptyAfterStop() bool {
	return r.definitions(kept{}) == "" && r.cfg.Retained.EmptyAfterStop() && r.alone()
}
