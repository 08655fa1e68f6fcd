// Package policy computes the effective settings of a queue or exchange from policies, operator policies and
// x-arguments. It matches and validates policies. Package internal/broker/setting describes the keys and their precedence.
// Package topology stores the policies and reports changes to them.
//
// It guarantees that:
//
//   - Its functions are pure, so every node computes the same settings from the same definitions.
//   - Matching a pattern takes a bounded number of steps.
//   - Validation errors use RabbitMQ's texts.
package policy

// ApplyTo selects the kinds of resource that a policy applies to.
type ApplyTo string

const (
	Queues        ApplyTo = "queues"
	ClassicQueues ApplyTo = "classic_queues"
	QuorumQueues  ApplyTo = "quorum_queues"
	Streams       ApplyTo = "streams"
	Exchanges     ApplyTo = "exchanges"
	All           ApplyTo = "all" // the default if ApplyTo is empty
)

// Policy is a policy or operator policy in one vhost. It is immutable.
type Policy struct {
	Name     string
	Pattern  string // a regular expression that may match anywhere in the name
	ApplyTo  ApplyTo
	Priority int64
	// Definition holds JSON values of type string, int64, float64, bool, nil, []any or map[string]any.
	Definition map[string]any

	chain []*Policy // set only in an effective policy that is merged from several; see Chain
}

// Kind is a kind of resource that a policy can apply to.
type Kind uint8

const (
	ClassicQueue Kind = iota + 1
	QuorumQueue
	Stream
	Exchange
)
