package tracker

// All queues of a group share one goroutine, so work that grows with a backlog is spread over several passes. It is counted in steps.
// A step is one message that is examined or removed without being delivered.
const (
	// SharedSteps is the allowance that the queues share between two calls of Env.RefillSteps. It is also the most that one pass gets.
	SharedSteps = 64 << 10
	// When the shared allowance is used up, a pass still gets minSteps, and stepsPerArrival for each new message. A queue's
	// deliveries therefore do not wait for the backlogs of other queues. Reading a message's size costs more than that, so under a byte
	// limit each new message also allows one drop; see allowance.freeDrops.
	minSteps        = 16
	stepsPerArrival = 4
	// readSteps is charged for reading a message from the log, plus one step for every bytesPerStep of its body.
	readSteps    = 4
	bytesPerStep = 256
	// removeAhead limits the uncommitted settlements beyond which a long removal pauses.
	removeAhead = 64 << 10
)

// allowance limits the work of one pass over a queue.
type allowance struct {
	steps        int    // the steps that this pass has left
	freeDrops    int    // the drops under a byte limit that this pass may still make without using its steps
	passNext     uint64 // Queue.next when this pass began
	awaitsCommit bool   // a long removal has paused, so Committed must schedule a pass
}

// RefillSteps renews the shared allowance.
func (e *Env) RefillSteps() { e.steps = SharedSteps }

// HasSteps reports whether any of the shared allowance is left.
func (e *Env) HasSteps() bool { return e.steps > 0 }

// BeginPass sets the allowance for a pass over the queue.
func (q *Queue) BeginPass() {
	arrivals := int(min(q.next-q.passNext, SharedSteps))
	q.steps, q.passNext = min(max(q.env.steps, minSteps+stepsPerArrival*arrivals), SharedSteps), q.next
	q.freeDrops = arrivals
}

func (q *Queue) spend(steps int) {
	q.steps -= steps
	q.env.steps -= steps
}

// ChargeRead takes the steps for a message that was read from the log without being delivered.
func (q *Queue) ChargeRead(bodyBytes int) { q.spend(readSteps + bodyBytes/bytesPerStep) }

// ChargeScan takes the steps for a scan's messages and bytes from the shared allowance only, because a scan has its own limit per pass.
func (e *Env) ChargeScan(messages, bytes int) { e.steps -= messages*readSteps + bytes/bytesPerStep }

// mustYield reports whether this pass has used up its allowance. If so, it requests another pass.
func (q *Queue) mustYield() bool {
	if q.steps > 0 {
		return false
	}
	q.host.Continue()
	return true
}

// MayContinue reports whether this pass has steps left. If not, messages whose retry delay has ended may not be ready yet.
func (q *Queue) MayContinue() bool { return !q.mustYield() }

// step takes one step from the allowance. If none is left, it requests another pass and returns false.
func (q *Queue) step() bool {
	if q.mustYield() {
		return false
	}
	q.spend(1)
	return true
}

// StepRemoval takes the step for one message of a long removal or requeue. If it returns false, a later pass must continue.
func (q *Queue) StepRemoval() bool { return !q.mustAwaitCommit() && q.step() }

// Afford takes steps from the shared allowance for work outside a pass. It returns false if too few are left.
func (q *Queue) Afford(steps int) bool {
	if steps > max(q.env.steps, 0) {
		return false
	}
	q.env.steps -= steps
	return true
}

// mustAwaitCommit reports whether a long removal must pause until some of it is committed. That bounds the size of its log entries.
func (q *Queue) mustAwaitCommit() bool {
	if q.leaving <= removeAhead {
		return false
	}
	q.awaitsCommit = true
	return true
}
