package history

import (
	"math"
	"time"

	"github.com/anishathalye/porcupine"
)

// Verb is what a metadata operation does.
type Verb string

// The metadata operations.
const (
	Create  Verb = "declare"
	Inspect Verb = "passive-declare"
	Delete  Verb = "delete"
)

// Outcome is how the broker answered a request.
type Outcome string

// The outcomes. An Unknown operation may take effect at any later time, or never.
const (
	OK       Outcome = "ok"
	NotFound Outcome = "not-found"
	Conflict Outcome = "conflict" // the object exists with different arguments
	Refused  Outcome = "refused"  // the transaction or request had no effect
	Unknown  Outcome = "unknown"
)

// Operation is one request about a queue or an exchange.
type Operation struct {
	Object  string  `json:"object"`
	Verb    Verb    `json:"verb"`
	Variant int     `json:"variant,omitempty"` // Create: identifies the set of arguments that was declared, starting at 1
	Outcome Outcome `json:"outcome"`
}

// searchLimit is the timeout for one object's linearizability check. The check can take exponential time.
const searchLimit = time.Minute

// objectModel is the sequential specification of a queue or exchange. The state is its Operation.Variant, or 0 if it does not exist.
var objectModel = porcupine.Model{
	Init: func() any { return 0 },
	Step: func(state, input, _ any) (bool, any) {
		variant, op := state.(int), input.(Operation)
		want, next := OK, variant
		switch {
		case op.Verb == Delete:
			next = 0
		case op.Verb == Inspect && variant == 0:
			want = NotFound
		case op.Verb == Create && variant == 0:
			next = op.Variant
		case op.Verb == Create && variant != op.Variant:
			want = Conflict
		}
		return op.Outcome == want || op.Outcome == Unknown, next
	},
}

// checkMetadata finds objects whose operations are not linearizable. It reports the first
// response that is inconsistent with every possible order of the operations.
func checkMetadata(events []Event) (found []Violation) {
	objects := map[string][]Event{}
	for _, e := range events {
		if op := e.Operation; op != nil && (op.Verb != Inspect || op.Outcome != Unknown) {
			objects[op.Object] = append(objects[op.Object], e)
		}
	}
	for name, ops := range objects {
		switch linearizable(ops, math.MaxInt64) {
		case porcupine.Unknown:
			found = append(found, violation(Incomplete, ops[0], "the linearizability check of %s did not finish in %s", name, searchLimit))
		case porcupine.Illegal:
			for _, e := range ops {
				if linearizable(ops, e.At) != porcupine.Ok {
					found = append(found, violation(NotLinearizable, e, "%s: %s through n%d, begun at %s, was answered %s",
						name, e.Operation.Verb, e.Node, seconds(e.Since), e.Operation.Outcome))
					break
				}
			}
		}
	}
	return found
}

// linearizable checks whether the operations on one queue or exchange are linearizable up to the given time.
func linearizable(events []Event, until time.Duration) porcupine.CheckResult {
	var ops []porcupine.Operation
	for _, e := range events {
		if e.Since > until {
			continue
		}
		op, returned := *e.Operation, int64(e.At)
		if op.Outcome == Unknown || e.At > until {
			op.Outcome, returned = Unknown, math.MaxInt64
		}
		ops = append(ops, porcupine.Operation{Input: op, Call: int64(e.Since), Return: returned})
	}
	return porcupine.CheckOperationsTimeout(objectModel, ops, searchLimit)
}
