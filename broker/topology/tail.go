package topology

import "strings"

const (
	// TailArgument is the queue argument that requests a tail queue. Its value is the name of an exchange. A tail queue receives copies of
	// the messages that clients publish to that exchange. It has no binding, so it does not affect routing.
	TailArgument = "x-tail-exchange"
	// TailPrefix starts the name of a tail queue. The rest of the name has no hyphen. Clients cannot create such a name: "amq." is
	// reserved, and a name generated from x-name-prefix always has a hyphen.
	TailPrefix = "amq.tail."
)

// Tails returns the exchange that q tails. ok is false if q is not a tail queue.
func (q *Queue) Tails() (exchange string, ok bool) {
	if !q.Exclusive || !strings.HasPrefix(q.Name, TailPrefix) || strings.Contains(q.Name, "-") {
		return "", false
	}
	exchange, ok = q.Arguments[TailArgument].(string)
	return exchange, ok
}
