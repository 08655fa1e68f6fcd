package leader

// These answers refine older ones. A leader of a release before level 4 does not know them, and applies Answer.Basic.
const (
	// Skip removes a message like Ack, but counts it as skipped, because no client has received it.
	Skip Answer = Unseen + 1 + iota
	// Interrupt requeues a message whose delivery ended through no fault of the application. The message is flagged
	// as redelivered, and the requeue does not count toward the delivery limit under any rule.
	Interrupt
)

// Basic returns the nearest answer that every release supports.
func (a Answer) Basic() Answer {
	switch a {
	case Skip:
		return Ack
	case Interrupt:
		return Requeue
	}
	return a
}
