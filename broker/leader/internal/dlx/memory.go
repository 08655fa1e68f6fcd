package dlx

import "github.com/warrenmq/warren/broker/internal/budget"

// floorBytes is how much a queue may have in flight without waiting for memory.
const floorBytes = 8 << 10

// memory counts a Forwarder's messages in flight against the node's budget. They count as Publishing, not as Reading, so
// that messages for an unresponsive target never hold memory that deliveries wait for.
type memory struct {
	account  *budget.Account // nil while nothing is in flight or waiting
	inFlight int64
	waiting  *waitingMessage // no other message is sent before this one
}

// waitingMessage is a message that did not fit. Its body is read again once the memory is granted.
type waitingMessage struct {
	*attempt
	from    retryTarget
	bytes   int64
	granted bool
}

// reserve takes memory for a message. If there is none, the message becomes the waiting message.
func (f *Forwarder) reserve(m *attempt, from retryTarget, bytes int64) bool {
	mem := &f.memory
	if mem.account == nil {
		mem.account = f.env.Memory.Account(budget.Publishing, f.settings.VHost)
	}
	fits := true
	if mem.waiting != nil || mem.inFlight+bytes <= floorBytes { // if a message is waiting, sendWaiting is sending it now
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
	if _, pending := f.Lookup(w.Number); pending { // an operator may have moved it
		f.send(w.attempt, w.from)
	} else if from := f.retryQueues[w.from]; from != nil {
		from.inFlight--
	}
	f.memory.account.Release(w.bytes) // send has charged the message again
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
