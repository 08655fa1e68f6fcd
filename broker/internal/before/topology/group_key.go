package topology

import (
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/internal/before/policy"
)

// Below level 3, x-group-key is stored unvalidated, like any unknown argument. A valid value takes effect automatically when the cluster
// reaches level 3. This is safe without an operator's opt-in because grouping, unlike deduplication, never drops messages.

// checkGroupKey validates a queue's x-group-key argument.
func checkGroupKey(q *Queue, at uint64) error {
	v, ok := q.Arguments[policy.GroupKeyArgument]
	switch r := queueNamed(q.VHost, q.Name); {
	case !ok || at < level.Third:
	case q.Type() == stream:
		return invalidArgument(policy.GroupKeyArgument, r, "streams do not support message groups")
	case policy.ParseGroupKey(v) == "":
		return invalidArgument(policy.GroupKeyArgument, r, "must be "+policy.GroupKeyValues+", but is "+quoted(v))
	}
	return nil
}

// checkGroupKeyEquivalent rejects a redeclaration that adds or changes x-group-key. The queue keeps its old key, so success would promise
// the client an ordering that it does not get. A redeclaration may omit the argument. For backward compatibility, queues declared below
// level 3 are not checked.
func checkGroupKeyEquivalent(old, declared *Queue) error {
	if _, named := declared.Arguments[policy.GroupKeyArgument]; !named || !old.sinceLevel3 {
		return nil
	}
	return checkArgumentEquivalent(policy.GroupKeyArgument, queueNamed(old.VHost, old.Name), old.Arguments, declared.Arguments)
}

// revisableGroupKey returns ["x-group-key"] if a redeclaration may update that argument. It returns nil below level 3 or if the new value
// is invalid. An invalid value is thus never stored, and fails the equivalence check as a mismatch instead.
func revisableGroupKey(declared *Queue, at uint64) []string {
	if v := declared.Arguments[policy.GroupKeyArgument]; at < level.Third || (v != nil && checkGroupKey(declared, at) != nil) {
		return nil
	}
	return []string{policy.GroupKeyArgument}
}

// groupsTurnedOn returns a Change for each queue whose stored x-group-key takes effect at cluster level 3.
func (t *Topology) groupsTurnedOn() (changes []Change) {
	for _, name := range t.VHosts() {
		for _, q := range t.Queues(name) {
			if t.Settings(q).GroupKey != "" {
				t.revisions++
				changes = append(changes, Change{Kind: QueueChanged, VHost: name, Queue: q})
			}
		}
	}
	return changes
}
