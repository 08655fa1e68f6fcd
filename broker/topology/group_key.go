package topology

import (
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
)

// Below level 3, x-group-key is stored like any unknown argument, whatever its value. A valid value takes effect when
// the cluster reaches level 3. Unlike deduplication it needs no opt-in, because groups drop no message.

// checkGroupKey refuses an x-group-key that cannot work.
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

// checkGroupKeyEquivalent refuses a redeclaration that asks for groups that the queue was not declared with, because
// the client would rely on an order that it does not get. It accepts one that omits the argument, and any redeclaration
// of a queue from before level 3, as earlier levels did.
func checkGroupKeyEquivalent(old, declared *Queue) error {
	if _, named := declared.Arguments[policy.GroupKeyArgument]; !named || !old.sinceLevel3 {
		return nil
	}
	return checkArgumentEquivalent(policy.GroupKeyArgument, queueNamed(old.VHost, old.Name), old.Arguments, declared.Arguments)
}

// revisableGroupKey lists x-group-key if a redeclaration may change it. An invalid value never replaces the stored
// one, and is then refused as a difference.
func revisableGroupKey(declared *Queue, at uint64) []string {
	if v := declared.Arguments[policy.GroupKeyArgument]; at < level.Third || (v != nil && checkGroupKey(declared, at) != nil) {
		return nil
	}
	return []string{policy.GroupKeyArgument}
}

// groupsTurnedOn reports the queues whose stored x-group-key takes effect, when the cluster has reached level 3.
func (t *Topology) groupsTurnedOn() (changes []Change) {
	for _, name := range t.VHosts() {
		for _, q := range sortedQueues(t.vhosts[name].queues) {
			if t.Settings(q).GroupKey != "" {
				t.revisions++
				changes = append(changes, Change{Kind: QueueChanged, VHost: name, Queue: q})
			}
		}
	}
	return changes
}
