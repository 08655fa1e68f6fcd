// Package streamgroup elects the single active consumers of streams. It is pure: callers supply the time and carry the messages.
//
// The leader of a queue group runs a Coordinator, and each node keeps its own Members. A node sends a Report with the full state of its
// members after every change, when the coordinator asks for one (see Due), and at least every ReportInterval. A lost message or a new
// leader therefore needs no recovery. Nothing is stored.
//
// At most one member of a consumer group may deliver at any instant, because of these rules:
//
//   - A member delivers only under a lease, which ends leader.LeaseDuration after its node built the report that was granted.
//   - A node accepts only the response to its latest report. A report of a waiting member thus proves that the member has no lease.
//   - A coordinator activates a member only if all others are waiting, or their nodes have exited or been silent for longer than a lease.
//   - A new coordinator waits until its predecessors' leases have ended. Until then, it only renews a lease that is still valid.
package streamgroup

import (
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

const (
	// MaxGroupMembers limits the members of one consumer group.
	MaxGroupMembers = 1024
	// MaxNodeMembers limits the members that one node has in one queue group, and so the number of consumer groups and the size of a report.
	MaxNodeMembers = 4096

	// ReportInterval is the longest time between two reports of a node that has members.
	ReportInterval = leader.PingInterval
	// handoverInterval replaces ReportInterval while a member is about to become active.
	handoverInterval = 50 * time.Millisecond

	// takeoverWait is the duration of a lease, plus a margin for clocks that run at different rates.
	takeoverWait = leader.LeaseDuration + 50*time.Millisecond
	// evictAfter is how long a silent node keeps its members. It must exceed takeoverWait.
	evictAfter = 3 * time.Second
	// resignAfter is how long a member stays active after its lease has ended. It outlasts a leader change.
	resignAfter = 10 * time.Second
)

// Key identifies a consumer group.
type Key struct {
	Queue queue.ID
	Name  string
}

// State is the state of a member. Its values are sent between nodes.
type State uint8

// The states of a member.
const (
	Joining      State = iota // no coordinator has admitted the member yet
	Waiting                   // the member delivers nothing
	Active                    // the member delivers while it has a lease
	Deactivating              // the member has no lease, but its client may still be processing messages
)

// Member describes a member of a consumer group.
type Member struct {
	ID           uint64 // unique in the node's process
	Group        Key
	SuperStream  string
	Partition    int
	Connection   string
	Subscription uint8

	Since     int64 // orders the members of a group, in Unix nanoseconds
	State     State
	LeaseLeft time.Duration // of an active member, when the report was built; negative if the lease had ended
}

// Report lists all members that a node has in one queue group.
type Report struct {
	Number  uint64 // increases with each report of the node's process
	Members []Member
}

// Verdict is a coordinator's instruction to a member. Its values are sent between nodes.
type Verdict uint8

// The verdicts.
const (
	Wait     Verdict = iota // be inactive
	Next                    // be inactive, and report again soon
	Keep                    // change nothing, and report again soon
	Grant                   // be active, with a new lease
	Conflict                // not admitted, because the group consumes a different partition of a super stream
	Full                    // not admitted, because the group has MaxGroupMembers
)

// Decision is the response for one member of a report.
type Decision struct {
	Verdict Verdict
	Since   int64 // the member's place in its group, which it reports from now on
}
