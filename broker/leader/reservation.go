package leader

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/dispatch"
	"github.com/warrenmq/warren/internal/budget"
)

// Byte credit limits the deliveries in flight to one consumer. No memory is reserved for that credit, because most consumers are idle. The
// protocol in this file limits the total memory of all consumers' deliveries.
//
// All subscriptions of an attachment share a window, within which the engine delivers without delay. The edge reopens the window as
// deliveries arrive, except for the deliveries that exceed its memory budget. A message that does not fit in the window stays in its queue
// until memory is reserved for it, first on the edge and then on this node.
//
// Windows and reservations end with their attachment, so they do not carry over to a new gRPC stream or a new leader. An edge running an
// earlier release never sends Window, and is limited only by byte credit.

// Window lets the engine deliver without a reservation until the total cost of the attachment's deliveries reaches
// Received plus Bytes.
type Window struct {
	Received int64 // total cost of the deliveries that have reached the edge
	Bytes    int64
}

// Reserve asks the edge to reserve between Least and Most bytes for deliveries to Sub. It replaces the subscription's previous
// reservation. If Least is 0, it only ends that reservation. The edge responds at once with Reserved.
type Reserve struct {
	Sub, ID     uint64
	Least, Most int64
}

// Reserved is the response to the Reserve event with the same ID. If the edge has no memory, Bytes is 0, and a second
// Reserved follows once the memory is reserved.
type Reserved struct {
	ID    uint64
	Bytes int64
}

func (Window) request()   {}
func (Reserved) request() {}
func (Reserve) event()    {}

const (
	// responseTimeout is how long a queue's other consumers wait for an edge's response to Reserve.
	responseTimeout = 250 * time.Millisecond
	// reservationTimeout is how long an unused reservation is kept while its queue is busy with other work.
	reservationTimeout = time.Second
	// reservationBatch limits a reservation that covers several messages.
	reservationBatch = 128 << 10
	// reservationMessages limits the number of messages in a reservation. All consumers of an edge share one gRPC stream. If many of them
	// got large batches of tiny messages, all other events would be delayed by seconds.
	reservationMessages = 128
	// propertiesAllowance is added to the reservation for a large message, because the size estimate covers only the body.
	propertiesAllowance = 4 << 10
	// transitStep is the unit in which the used part of a window is charged, so that a small delivery does not lock the budget.
	transitStep = 64 << 10
)

// linkMemory is the window of one attachment, with the reservations of its subscriptions.
type linkMemory struct {
	limited bool // the edge has sent a Window
	window  Window
	sent    int64 // total cost of the deliveries, including those that wait for a commit
	overdue bool  // a response to Reserve is late, so queues do not wait for further responses

	transit      *budget.Account // the used part of the window
	transitBytes int64

	lastID       uint64
	reservations map[uint64]*reservation // by Reserve.ID
}

// reservation is the state of one Reserve event.
type reservation struct {
	Reserve
	s        *sub
	seq      uint64 // the message that did not fit
	sent     bool
	left     int64           // bytes that deliveries may still use
	deadline time.Time       // when the reservation is next reviewed; see reviewReservations
	reading  *budget.Account // the reserved memory on this node
	// previous is this node's memory for the reservation that was replaced. It is released when the edge responds, because
	// all earlier deliveries have then left this node.
	previous *budget.Account
}

// Admit reports whether a delivery fits in the reservation of s or in the window. If it fits in neither, Admit prepares a
// Reserve event, which is sent at the end of the pass.
func (s *sub) Admit(seq uint64, cost int64) bool {
	m := &s.at.memory
	switch {
	case !m.limited:
		return true
	case s.Memory() != dispatch.MemoryReady:
		return false
	case m.sent+cost <= m.window.Received+m.window.Bytes, s.reservation != nil && cost <= s.reservation.left:
		return true
	}
	messages := int64(1)
	if s.Active {
		messages = int64(min(s.q.dispatch.Available(&s.Consumer), reservationMessages))
	}
	if s.Counted {
		messages = min(messages, int64(s.Messages))
	}
	if cost > dispatch.LargeBytes {
		cost += propertiesAllowance
	}
	s.reservation = s.replaceReservation(cost, max(cost, min(messages*cost, reservationBatch)))
	s.reservation.seq = seq
	s.SetMemory(dispatch.MemoryRequested)
	s.q.reservations = append(s.q.reservations, s.reservation)
	return false
}

// spend deducts an admitted delivery from the window and from the reservation.
func (s *sub) spend(cost int64) {
	s.at.memory.sent += cost
	s.at.memory.chargeTransit()
	if r := s.reservation; r != nil {
		r.left -= cost
	}
}

// refundWindow returns the cost of an event's deliveries to the window, because the event will not be sent.
func (s *sub) refundWindow(event Event) {
	_, cost := CostOf(event)
	s.at.memory.sent -= cost
	s.at.memory.chargeTransit()
}

// CostOf returns the number of deliveries in an event and their total cost.
func CostOf(event Event) (count int, cost int64) {
	switch event := event.(type) {
	case Deliveries:
		return len(event.List), TotalCost(event.List)
	case Got:
		if event.OK {
			return 1, event.Delivery.Cost()
		}
	}
	return 0, 0
}

// TotalCost returns the sum of Delivery.Cost.
func TotalCost(list []Delivery) (cost int64) {
	for i := range list {
		cost += list[i].Cost()
	}
	return cost
}

// replaceReservation returns a new, unsent reservation that takes over the memory of the current one.
func (s *sub) replaceReservation(least, most int64) *reservation {
	m := &s.at.memory
	m.lastID++
	r := &reservation{Reserve: Reserve{s.id, m.lastID, least, most}, s: s, deadline: time.Now().Add(responseTimeout)}
	if old := s.reservation; old != nil {
		delete(m.reservations, old.ID)
		old.reading.Cancel()
		r.previous = old.reading
		if old.previous != nil { // the edge has not responded to the old reservation, so old.reading is nil
			r.previous = old.previous
		}
	}
	m.reservations[r.ID] = r
	return r
}

// endReservation returns the unused memory of s, or stops waiting for memory.
func (s *sub) endReservation() {
	if s.reservation != nil {
		s.replaceReservation(0, 0).send()
		s.reservation = nil
		s.SetMemory(dispatch.MemoryReady)
	}
}

// send sends the Reserve event after the subscription's earlier deliveries, because they may need the reservation that it replaces.
func (r *reservation) send() {
	r.sent = true
	if r.s.deferred > 0 {
		r.s.deliver(r.Reserve)
	} else {
		r.s.at.out.Send(r.Reserve)
	}
}

// reviewReservations runs after each pass. It sends the new Reserve events, and ends the reservations that are not needed.
func (q *queueRuntime) reviewReservations() {
	if len(q.reservations) == 0 {
		return
	}
	now := time.Now()
	_, scheduled := q.e.dirty[q.id]
	unfinished := scheduled || q.unfinished || q.msgs.Stalled || q.dispatch.AwaitsEdge()
	for _, r := range q.reservations {
		s := r.s
		switch {
		case s.reservation != r:
		case s.Memory() == dispatch.MemoryRequested:
			r.awaitResponse(now)
		case s.Memory() == dispatch.MemoryShort:
			r.withdrawIfObsolete(now)
		case unfinished && r.left >= r.Least && now.Before(r.deadline):
			q.ScheduleBy(r.deadline)
		default:
			s.endReservation()
		}
	}
	q.reservations = slices.DeleteFunc(q.reservations, func(r *reservation) bool { return r.s.reservation != r })
}

// withdrawIfObsolete withdraws r if its message is no longer ready, because the next message may need less memory. It does nothing before
// r.deadline, so that a busy queue's waiting consumers do not send a new request for every message.
func (r *reservation) withdrawIfObsolete(now time.Time) {
	q := r.s.q
	if now.Before(r.deadline) {
		q.ScheduleBy(r.deadline)
		return
	}
	_, stored := q.e.store.Lookup(q.id, r.seq)
	if r.s.Active && (!stored || q.msgs.Taken(r.seq)) {
		r.s.endReservation()
		q.Schedule()
	}
}

// awaitResponse sends r if it is new. If the edge is slow to respond, the queue continues with its other consumers.
func (r *reservation) awaitResponse(now time.Time) {
	s := r.s
	if !r.sent {
		r.send()
	}
	if !s.at.memory.overdue && now.Before(r.deadline) {
		s.q.ScheduleBy(r.deadline)
		return
	}
	s.at.memory.overdue = true
	s.SetMemory(dispatch.MemoryShort)
	s.q.Schedule()
}

// reserved handles an edge's response to Reserve. If the edge has granted memory, the engine reserves the same amount on this node.
func (e *Engine) reserved(at *attachment, response Reserved) {
	at.memory.overdue = false
	r := at.memory.reservations[response.ID]
	if r == nil || r.reading != nil {
		return
	}
	r.previous.Close()
	r.previous = nil
	if r.Least == 0 {
		delete(at.memory.reservations, r.ID)
		return
	}
	s := r.s
	s.SetMemory(dispatch.MemoryShort)
	s.q.Schedule()
	if response.Bytes == 0 {
		return
	}
	grant := func() {
		if s.reservation == r {
			r.left, r.deadline = response.Bytes, time.Now().Add(reservationTimeout)
			s.SetMemory(dispatch.MemoryReady)
			s.q.Schedule()
		}
	}
	r.reading = e.cfg.Memory.Account(budget.Reading, s.q.settings.VHost)
	atOnce := r.reading.Request(response.Bytes, func() { e.loop.Post(grant) })
	if atOnce {
		grant()
	}
}

func (m *linkMemory) setWindow(w Window, memory *budget.Budget) {
	if !m.limited {
		m.limited, m.transit, m.reservations = true, memory.Account(budget.Reading, ""), make(map[uint64]*reservation)
	}
	m.window = w
	m.chargeTransit()
}

func (m *linkMemory) chargeTransit() {
	bytes := min(m.sent-m.window.Received, m.window.Bytes) / transitStep * transitStep
	if bytes != m.transitBytes {
		m.transitBytes = bytes
		m.transit.Set(bytes)
	}
}

// close releases the memory of an attachment whose gRPC stream has ended.
func (m *linkMemory) close() {
	m.transit.Close()
	for _, r := range m.reservations {
		r.reading.Close()
		r.previous.Close()
		r.s.reservation = nil
		r.s.q.Schedule() // the queue may have been waiting for the edge's response
	}
	clear(m.reservations)
}

// releaseMemory releases the memory of an engine that stops.
func (e *Engine) releaseMemory() {
	for _, at := range e.edges {
		at.memory.close()
	}
	for _, q := range e.queues {
		q.deadLetters.Close()
	}
	for m := range e.moves {
		m.account.Close()
	}
}
