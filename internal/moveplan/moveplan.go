// Package moveplan has the types with which the HTTP API and warrenctl request the move of a queue to another queue group, and report it.
// cmd/node/internal/queuemove carries out the requests.
package moveplan

import "context"

// Request is an operator's request to move a queue.
type Request struct {
	Node     string `json:"node"`               // the name of the queue's new leader
	Group    uint64 `json:"group,omitempty"`    // one of that node's groups; 0 lets the cluster choose
	Replicas int    `json:"replicas,omitempty"` // 0 keeps the queue's replica count
	Separate bool   `json:"separate,omitempty"` // leave the current group even if the node leads it
	DryRun   bool   `json:"dry_run,omitempty"`
}

// Plan is the outcome of a Request that has passed the checks. If To equals From, the queue is only pinned.
type Plan struct {
	Number   uint64   `json:"number"` // see Status.Number; 0 if no move is active
	From     uint64   `json:"from_group"`
	To       uint64   `json:"to_group"` // 0 if a dry run would create the group
	Node     string   `json:"node"`
	Members  []string `json:"members"` // the nodes with a replica of the target group
	Warnings []string `json:"warnings"`
}

// The values of Status.State.
const (
	Active    = "active"
	Completed = "completed"
	Failed    = "failed"
	Canceled  = "canceled" // by an operator
)

// CanceledByOperator is the stored failure that marks a move as Canceled.
const CanceledByOperator = "canceled by an operator"

// Status describes a queue's latest move.
type Status struct {
	Number  uint64 `json:"number"` // increases with each move of the queue
	State   string `json:"state"`
	From    uint64 `json:"from_group"`
	To      uint64 `json:"to_group"`
	Reason  string `json:"reason"`
	Failure string `json:"failure,omitempty"`
	Copied  uint64 `json:"copied_bytes"`
	Total   uint64 `json:"total_bytes"` // 0 until the first report of the progress
}

// Operator starts and cancels moves. A refusal is a *topology.Error.
type Operator interface {
	// Move starts a move and pins the queue. It does not wait for the move.
	Move(ctx context.Context, vhost, queue string, r Request) (Plan, error)
	// Cancel ends the queue's active move, if there is one.
	Cancel(ctx context.Context, vhost, queue string) error
}
