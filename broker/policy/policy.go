// Package policy computes the effective settings of a queue or exchange from policies, operator policies and
// x-arguments. It defines the patterns, keys and precedence rules. Package topology stores the policies and
// reports changes to them.
//
// It guarantees that:
//
//   - Its functions are pure, so every node computes the same settings from the same definitions.
//   - Matching a pattern takes a bounded number of steps.
//   - Validation errors use RabbitMQ's texts.
package policy

// ApplyTo says what a policy is for.
type ApplyTo string

const (
	Queues        ApplyTo = "queues"
	ClassicQueues ApplyTo = "classic_queues"
	QuorumQueues  ApplyTo = "quorum_queues"
	Streams       ApplyTo = "streams"
	Exchanges     ApplyTo = "exchanges"
	All           ApplyTo = "all" // also what "" means
)

// Policy is a policy, or an operator policy, of one vhost. It is not changed once it is made.
type Policy struct {
	Name     string
	Pattern  string // a regular expression, which is looked for anywhere in the name
	ApplyTo  ApplyTo
	Priority int64
	// Definition has JSON's values: string, int64, float64, bool, nil, []any, map[string]any.
	Definition map[string]any
}

// Kind is what a policy may be for.
type Kind uint8

const (
	ClassicQueue Kind = iota + 1
	QuorumQueue
	Stream
	Exchange
)
