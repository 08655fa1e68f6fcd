package topology

import "github.com/warrenmq/warren/broker/level"

// Level returns the cluster level (see broker/level). The level selects the rules for Apply. New and RestoreTopology set it to level.Known.
func (t *Topology) Level() uint64 { return t.level }

// SetLevel sets the cluster level, which selects the rules for later commands. Snapshots omit the level, so the caller must persist it. All
// replicas must call SetLevel at the same log entry. The new rules may change existing definitions, and SetLevel returns those changes.
func (t *Topology) SetLevel(n uint64) (changes []Change) {
	rematch := (t.level < level.Second) != (n < level.Second) // level 2 changes how policy patterns match
	third := t.level < level.Third && n >= level.Third
	t.level = n
	for _, name := range t.VHosts() {
		if v := t.vhosts[name]; rematch && len(v.policies.user.byName)+len(v.policies.operator.byName) > 0 {
			changes = append(changes, t.policiesChanged(v)...)
		}
	}
	if third {
		changes = append(changes, t.groupsTurnedOn()...)
		changes = append(changes, t.linksTurnedOn()...)
	}
	return changes
}

// RequireLevel returns an error if the cluster is below the level needed for a feature.
func (t *Topology) RequireLevel(needed uint64, feature string) error {
	if err := level.Require(feature, needed, t.level); err != nil {
		return &Error{Kind: ErrPreconditionFailed, Text: err.Error()}
	}
	return nil
}

// untilUpgraded extends an error with the hint that the feature becomes available at cluster level 2.
func untilUpgraded(refusal error, feature string, at uint64) error {
	return refuse(ErrPreconditionFailed, "%v; %v", refusal, level.Require(feature, level.Second, at))
}
