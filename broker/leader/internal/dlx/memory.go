package dlx

import "github.com/warrenmq/warren/internal/budget"

// floorBytes is how much a queue may have in flight without waiting for memory.
const floorBytes = 8 << 10

// memory charges a Forwarder's in-flight messages to the node's budget. It uses budget.Publishing because deliveries wait for
// budget.Reading, and messages to an unresponsive target must not block deliveries.
type memory struct {
	account  *budget.Account // nil while nothing is in flight or waiting
	inFlight int64
	waiting  *waitingMessage // no other message is sent before this one
}

// waitingMessage is a message that did not fit in the memory budget. Its body is read again once the memory is granted.
type waitingMessage struct {
	*attempt
	from    retryTarget
	bytes   int64
	granted bool
}

// reserve takes memory for a message. If the budget has no room, it stores the message in f.memory.waiting and returns false.
func (f *Forwarder) reserve(m *attempt, from retryTarget, bytes int64) bool {
	mem := &f.memory
	if mem.account == nil {
		mem.account = f.env.Memory.Account(budget.Publishing, f.settings.VHost)
	}
	fits := true
	if mem.waiting != nil || mem.inFlight+bytes <= floorBytes { // if waiting is set, this call comes from sendWaiting and the memory is already granted
		mem.account.Charge(bytes)
	} else {
		fits = mem.account.TryAcquire(bytes) || f.request(&waitingMessage{attempt: m, from: from, bytes: bytes})
	}
	if fits {
		mem.inFlight += bytes
	}
	return fits
}

func (f *Forwarder) request(w *waitingMessage) (atOnce bool) {
	atOnce = f.memory.account.Request(w.bytes, func() {
		f.env.Loop.Post(func() {
			w.granted = true
			f.host.Schedule()
		})
	})
	if !atOnce {
		f.memory.waiting = w
	}
	return atOnce
}

// sendWaiting sends the waiting message, if its memory has been granted.
func (f *Forwarder) sendWaiting() {
	w := f.memory.waiting
	if w == nil || !w.granted {
		return
	}
	delete(f.sent, w.Number)
	if _, pending := f.Lookup(w.Number); pending { // an operator may have moved the message during the wait
		f.send(w.attempt, w.from)
	} else if from := f.retryQueues[w.from]; from != nil {
		from.inFlight--
	}
	f.memory.account.Release(w.bytes) // release the grant, because send makes its own charge
	f.memory.waiting = nil
	f.release(0)
}

// release returns the memory of a message that has its final result.
func (f *Forwarder) release(bytes int64) {
	mem := &f.memory
	mem.inFlight -= bytes
	mem.account.Release(bytes)
	if mem.inFlight == 0 && mem.waiting == nil {
		f.Close()
	}
}

// Close releases all memory. It must be called when the queue is removed or the engine stops.
func (f *Forwarder) Close() {
	f.memory.account.Close()
	f.memory = memory{}
}
