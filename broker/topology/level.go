package topology

import (
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/errcode"
)

// Level returns the cluster level (see broker/level). The level selects the rules for Apply. New and RestoreTopology set it to level.Known.
func (t *Topology) Level() uint64 { return t.level }

// SetLevel sets the cluster level, which selects the rules for later commands. Snapshots omit the level, so the caller must persist it. All
// replicas must call SetLevel at the same log entry. The new rules may change existing definitions, and SetLevel returns those changes.
func (t *Topology) SetLevel(n uint64) (changes []Change) {
	rematch := (t.level < level.Second) != (n < level.Second) // level 2 changes how policy patterns match
	third := t.level < level.Third && n >= level.Third
	before := t.level
	t.level, t.prepared = n, nil
	for _, name := range t.VHosts() {
		if v := t.vhosts[name]; rematch && len(v.policies.user.byName)+len(v.policies.operator.byName) > 0 {
			changes = append(changes, t.policiesChanged(v)...)
		}
	}
	if n > before {
		changes = append(changes, t.argumentsTurnedOn(before)...)
	}
	if third {
		changes = append(changes, t.linksTurnedOn()...)
	}
	return changes
}

// argumentsTurnedOn returns a Change for each queue with a stored argument that takes effect now, and did not at the level before.
func (t *Topology) argumentsTurnedOn(before uint64) (changes []Change) {
	own := setting.Arguments(func(s *setting.Setting) bool { return s.Level > 0 })
	for _, name := range t.VHosts() {
		for _, q := range t.Queues(name) {
			stored := slices.ContainsFunc(own, func(s *setting.Setting) bool {
				v := q.Arguments[s.Name()]
				return v != nil && before < s.LevelOf(v) && s.LevelOf(v) <= t.level
			})
			if stored && t.Settings(q) != t.settingsAt(before, q) {
				t.revisions++
				changes = append(changes, Change{Kind: QueueChanged, VHost: name, Queue: q})
			}
		}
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
	return errcode.With(refuse(ErrPreconditionFailed, "%v; %v", refusal, level.Require(feature, level.Second, at)), errcode.Of(refusal))
}

// HasLegacyArguments reports whether the queue was declared below level 3 with an argument that only level 3 validates and interprets. To
// re-create such a queue unchanged, set DeclareQueue.Legacy. A normal declaration would enable deduplication or fail validation.
//
// It also reports ignored control arguments, unless setting Legacy would turn off the queue's deduplication.
func (q *Queue) HasLegacyArguments() bool {
	_, deduplicates := q.Arguments[policy.MessageDeduplication]
	_, groups := q.Arguments[policy.GroupKeyArgument]
	if len(q.IgnoredControls(q.Arguments)) > 0 && !deduplicates {
		return true
	}
	return !q.sinceLevel3 && (deduplicates || groups)
}

// HasLegacyArguments reports whether the exchange was declared with x-message-deduplication below level 3, where that argument was ignored.
// To re-create such an exchange unchanged, set DeclareExchange.Legacy.
func (x *Exchange) HasLegacyArguments() bool {
	_, deduplicates := x.Arguments[policy.MessageDeduplication]
	return !x.sinceLevel3 && deduplicates
}

// declarationLevel returns the cluster level used to interpret the arguments of a new queue or exchange.
func (t *Topology) declarationLevel(legacy bool) uint64 {
	if legacy && t.level >= level.Fourth {
		return level.Second
	}
	return t.level
}

// trailingFlag appends an optional flag to a command. An unset flag is omitted, so that older nodes can decode the command.
func (w *writer) trailingFlag(set bool) {
	if set {
		w.bool(true)
	}
}

func (r *reader) trailingFlag() bool {
	if r.in.Len() == 0 {
		return false
	}
	if !r.bool() {
		r.fail("trailing flag is not set")
	}
	return true
}
