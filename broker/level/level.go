// Package level defines the levels (state machine versions) supported by this version of Warren.
//
// Once every node supports a level, an entry in the meta group's log enables that level for the cluster. Each queue group enables the level
// with an entry in its own log. Replicas use the old rules before that entry and the new rules after it. Until a level is enabled, all data
// stays readable by older versions, so a node can still be downgraded. A level is never lowered.
package level

import (
	"errors"
	"fmt"
)

// First is the initial level, released in 0.1.0. Data without an explicit level is treated as level First.
const First = 1

// Second fixes policy pattern matching and the comparison of arguments on redeclaration. It allows "stream" as a default queue type and
// adds the policy key delivery-count-semantics. It also lets broker-added message headers exceed the limit on table entries.
const Second = 2

// Third adds deduplication, atomic transactions, message groups, scheduled messages, consumer filters, quotas and
// paused queues. It was released in 0.2.0, together with Second.
const Third = 3

// Fourth adds per-queue message counters (queue.Ledger) and revisions of queue settings. For the full list of changes, see
// docs/internals/membership.md.
//
// Fourth was released in 0.3.0, so its state and its rules must not change.
const Fourth = 4

// Fifth adds the warm standby, tiered streams and segment format 2. It was released in 0.4.0, so its state and its rules must not change.
const Fifth = 5

// Sixth adds job queues and the moves of queues. It was released in 0.5.0, so its state and its rules must not change.
const Sixth = 6

// Seventh is the level of 0.6.0. It is not released yet, so new state can be added to it. docs/internals/membership.md lists its changes.
const Seventh = 7

// Trial is a test-only level above the newest real level. It is supported only with the build tag "nextlevel".
const Trial = Seventh + 1

// Require returns an error if the cluster's level is lower than the level that the feature needs.
func Require(feature string, needed, cluster uint64) error {
	if cluster >= needed {
		return nil
	}
	return fmt.Errorf("%s needs cluster level %d, but the cluster is at level %d: finish upgrading all nodes, then try again", feature, needed, cluster)
}

// ErrUnknown means that data was written at a level that this version does not support. Only a newer version may read
// it.
var ErrUnknown = errors.New("upgrade this node to a newer version")

// Check returns ErrUnknown if data was written at a higher level than this version knows. "what" names the data in the error.
func Check(what string, written, known uint64) error {
	if written <= known {
		return nil
	}
	return fmt.Errorf("%s was written at level %d, but this version supports only levels up to %d: %w", what, written, known, ErrUnknown)
}
