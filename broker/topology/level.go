package topology

import "github.com/warrenmq/warren/broker/level"

// Level is the cluster's level (broker/level), which selects the rules that Apply follows.
// New and RestoreTopology return a Topology at level.Known.
func (t *Topology) Level() uint64 { return t.level }

// SetLevel selects the rules for the commands that follow. The level is not part of the snapshot, so the caller must persist it, and all
// replicas must set it at the same log entry. SetLevel returns the changes that the new rules make to existing definitions.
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

// RequireLevel refuses a feature until the cluster has reached the level that introduces it.
func (t *Topology) RequireLevel(needed uint64, feature string) error {
	if err := level.Require(feature, needed, t.level); err != nil {
		return &Error{Kind: ErrPreconditionFailed, Text: err.Error()}
	}
	return nil
}

// untilUpgraded adds an upgrade hint to an error that occurs only below level 2.
func untilUpgraded(refusal error, feature string, at uint64) error {
	return refuse(ErrPreconditionFailed, "%v; %v", refusal, level.Require(feature, level.Second, at))
}
