// Package level defines the levels, or state machine versions, that this version of Warren supports.
//
// An entry in the meta group's log enables a level for the cluster once every node supports it. An entry in a
// queue group's log enables it for that group. All replicas apply earlier entries with the old rules and later
// entries with the new rules. Until a level is enabled, nothing is written that an older version cannot read, so a
// node can still be downgraded. A level is never lowered.
package level

import (
	"errors"
	"fmt"
)

// First is the initial level, and the default for data that specifies none.
const First = 1

// Second corrects which arguments a redeclaration compares and how patterns match. It adds the
// default queue type stream and the policy key delivery-count-semantics, and lets the headers
// that the broker adds to a message exceed the limit on table entries.
const Second = 2

// Third adds deduplication, atomic transactions, message groups, scheduled messages, consumer filters, quotas and
// paused queues.
const Third = 3

// Fourth adds per-queue message counters (queue.Ledger) and settings revisions. docs/internals/membership.md lists all of its changes.
const Fourth = 4

// Trial is the level after the newest real one. Only a build with the tag nextlevel supports it.
const Trial = Fourth + 1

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

// Check returns ErrUnknown if written > known. The what argument describes the data in the error message.
func Check(what string, written, known uint64) error {
	if written <= known {
		return nil
	}
	return fmt.Errorf("%s was written at level %d, but this version supports only levels up to %d: %w", what, written, known, ErrUnknown)
}
