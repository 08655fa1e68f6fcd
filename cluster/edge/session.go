package edge

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// batchBytes is the size at which a batch is closed. It keeps Raft entries small enough to replicate without
	// delaying heartbeats.
	batchBytes = 256 << 10
	// eagerBytes is the size at which a batch is sent even if another is in flight. Smaller batches wait and grow, which saves overhead.
	eagerBytes = 64 << 10
	// batchFlights is the maximum number of in-flight batches per session.
	batchFlights = 8
	// maxKeptReceipts limits the capacity that is allocated in advance for a batch's receipts. A full batch of 100-byte messages fits.
	maxKeptReceipts = 2304
	// mix is a hash multiplier for deriving session IDs. It spreads small counters over all 64 bits, to make collisions unlikely.
	mix = 0x9e3779b97f4a7c15
)

// flight is a closed batch, which is kept until the leader responds to it.
type flight struct {
	seq      uint64
	batch    []byte
	receipts []confirm.Receipt
	bytes    int         // taken from the budget
	memory   reservation // the batch's share of the node's memory budget
	arrival  []int       // maps a message's ordinal in the batch to its index in receipts; nil means the same order
	begun    time.Time   // arrival time of the first message
	sent     time.Time   // time of the first send
}

// session batches this node's publishes to one Target, and keeps each batch until the leader responds.
type session struct {
	e           *Edge
	target      Target
	id          queue.Session
	unconfirmed unconfirmedLimit
	wake        chan struct{}
	stop        context.CancelFunc // stops the run goroutine; guarded by e.mu until that goroutine starts

	mu             sync.Mutex
	over           bool        // set once the node that hosted the target's transient queues is gone; nothing more is sent
	unlisted       atomic.Bool // the session has ended because its group is being removed
	builder        queue.Builder
	receipts       []confirm.Receipt // receipts of the open batch, in arrival order
	bytes          int               // bytes that the open batch counts toward the limit on unconfirmed data
	memory         reservation       // reservation for a large message; such a message is always last in the open batch
	begun          time.Time         // when the first message of the open batch arrived
	sealed         []*flight         // closed, not sent yet
	flights        []*flight         // batches awaiting a response, in send order
	seq            uint64            // sequence number of the last closed batch
	linger         linger
	frame          frameWait
	link           *publishLink
	disconnectedAt time.Time // time of the first link failure since the last response, or zero
	confirmedAt    time.Time // time of the last response that confirmed a batch
	voided         bool      // the group has voided the batches in flight, because it does not serve the queues in away
	away           []queue.ID
	silent         bool // whether the publish timeout warning has been logged since the leader was lost
}

func newSession(e *Edge, t Target) *session {
	id := e.cfg.Session
	if t.Group == 0 {
		// Give each new session to a transient queue's host its own ID. Every session numbers its batches from 1, so under a shared ID,
		// late batches from the old session would make new ones look like duplicates. A new session starts when the host restarts (t.Epoch
		// changes) or when the edge abandons a session (e.over changes).
		id.Incarnation ^= (t.Epoch<<32 + e.over) * mix
	} else {
		id.Incarnation ^= (e.restarts[t.Group] << 16) * mix // a group that is listed again remembers the earlier session
	}
	if t.Moves {
		id.Incarnation = ^id.Incarnation
	}
	id.Incarnation ^= uint64(t.Hops) << 56 // give each hop count's session its own ID; using the top byte avoids clashes with other epochs' IDs
	s := &session{e: e, target: t, id: id, unconfirmed: unconfirmedLimit{limit: e.cfg.UnconfirmedBytes}, wake: make(chan struct{}, 1)}
	s.linger.wake, s.frame.expired = s.signal, s.endFrameWait
	return s
}

// publishLink is one connection to a leader: a gRPC stream, or direct calls to a local engine.
type publishLink struct {
	node   string
	stats  *nodeStats          // counts the batches completed over this link
	send   func(*flight) error // sends in order; responses go to session.handleResponse
	fail   func()              // ends the link and interrupts a blocked send
	broken <-chan struct{}     // closed when the link has ended
}

func messageBytes(m *queue.Message) int {
	return m.PayloadSize() + len(m.RoutingKey) + len(m.Exchange) + 60 + 4*m.Ordinals()
}

// add appends m to the batch that is being built. It returns errRerouted if a queue has left s since Edge.reroutes had the value routes.
func (s *session) add(ctx context.Context, to []queue.ID, routes uint64, m *queue.Message, r confirm.Receipt) error {
	size := messageBytes(m)
	if r.Admitted {
		s.unconfirmed.overdraw(size)
	} else if err := s.unconfirmed.acquire(ctx, to[0], size, r.MayFail); errors.Is(err, ErrUnanswered) {
		r.Notify(err)
		return nil
	} else if err != nil {
		return err
	}
	var memory reservation // only for large messages; small messages are charged when their batch is closed
	if size > scarceBytes {
		var err error
		s.unconfirmed.addReserving(size)
		memory, err = s.e.reserveMessage(ctx, r.Memory, size, s.target)
		s.unconfirmed.addReserving(-size)
		if err != nil {
			s.unconfirmed.release(size)
			return err
		}
	}
	r.Memory = nil // the receipt outlives this call
	if !s.lockRouted(to, routes) {
		s.e.publishing.release(memory)
		s.unconfirmed.release(size)
		return errRerouted
	}
	if s.over {
		s.mu.Unlock()
		s.e.publishing.release(memory)
		s.unconfirmed.release(size)
		s.completeUnsent(r)
		return nil
	}
	if len(s.receipts) == 0 {
		s.begun = time.Now()
	}
	s.builder.Add(to, m)
	s.receipts = append(s.receipts, r)
	s.bytes += size
	if r.EndsBatch || s.builder.Bytes() >= batchBytes {
		s.memory = memory
		s.seal()
	}
	send := s.ready()
	if send && r.More && len(s.sealed) == 0 {
		send = false
		s.frame.begin()
	} else if send {
		s.frame.end()
	}
	s.mu.Unlock()
	if send {
		s.signal()
	}
	return nil
}

func (s *session) signal() { wait.Signal(s.wake) }

func (s *session) endFrameWait() {
	s.mu.Lock()
	s.frame.end()
	s.mu.Unlock()
	s.signal()
}

// seal closes the open batch. The caller holds mu.
func (s *session) seal() {
	n, ordinals := s.builder.Len(), s.builder.Ordinals()
	if n == 0 {
		return
	}
	s.linger.end(s.receipts)
	s.seq++
	f := &flight{seq: s.seq, receipts: s.receipts, bytes: s.bytes, begun: s.begun}
	fits := s.e.publishing.charge(s.bytes - s.memory.bytes)
	s.unconfirmed.scarce.Store(!fits || s.memory.endTurn != nil)
	f.memory, s.memory = reservation{s.bytes, s.memory.endTurn}, reservation{}
	f.batch = s.builder.Seal(s.id, s.seq)
	f.arrival = arrivals(&s.builder, ordinals)
	s.receipts = make([]confirm.Receipt, 0, min(n+n/4, maxKeptReceipts))
	s.bytes = 0
	s.sealed = append(s.sealed, f)
	s.pace(false)
}

// sealUnnumbered closes a batch with a placeholder session and number, which queue.Renumber must replace before the batch is sent. The
// number is 1 because session.extract may decode the batch first, and queue.Decode rejects 0.
func sealUnnumbered(b *queue.Builder) []byte { return b.Seal(queue.Session{}, 1) }

// release gives a finished batch's memory back to the budget.
func (s *session) release(f *flight) {
	s.e.publishing.release(f.memory)
	s.unconfirmed.release(f.bytes)
}

// ready reports whether there is something to send now. The caller holds mu.
func (s *session) ready() bool {
	n := len(s.flights)
	switch {
	case s.link == nil || n >= batchFlights:
		return false
	case len(s.sealed) > 0:
		return true
	case s.builder.Len() == 0:
		return false
	}
	return s.builder.Bytes() >= eagerBytes || (n == 0 && !s.linger.holds(s.builder.Len()))
}

// next returns the next batch to send and marks it as in flight. It returns nil if no batch can be sent now.
func (s *session) next() *flight {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ready() {
		return nil
	}
	if len(s.sealed) == 0 {
		s.seal()
	}
	f := s.sealed[0]
	s.sealed = slices.Delete(s.sealed, 0, 1)
	f.sent = time.Now()
	s.flights = append(s.flights, f)
	return f
}

// run sends batches until ctx ends or the host of the transient queues is gone. Batches in flight when ctx ends stay unconfirmed.
func (s *session) run(ctx context.Context) {
	for tries := 0; ctx.Err() == nil; tries++ {
		if !s.waitForWork(ctx) {
			return
		}
		link, err := s.e.connect(ctx, s.target, s.handleResponse)
		if errors.Is(err, errHomeGone) {
			s.end()
			return
		}
		if err != nil {
			if !pause(ctx, tries) {
				return
			}
			continue
		}
		if s.use(ctx, link) {
			tries = -1
		}
		link.fail()
		if s.resendVoided() {
			tries = -1
		}
		if tries >= 0 && !pause(ctx, tries) {
			return
		}
	}
}

// busy reports whether any message is unconfirmed. The caller holds mu.
func (s *session) busy() bool { return s.builder.Len() > 0 || len(s.sealed) > 0 || len(s.flights) > 0 }

// waitForWork waits until there is something to publish.
func (s *session) waitForWork(ctx context.Context) bool {
	for {
		s.mu.Lock()
		work := s.busy()
		if !work {
			s.link, s.disconnectedAt = idleLink, time.Time{} // s.add wakes this goroutine only if s.link is not nil, so set a placeholder while idle
		}
		s.mu.Unlock()
		if work {
			return true
		}
		if !wait.On(ctx, s.wake) {
			return false
		}
	}
}

// moved handles the announcement of a new group leader. The old leader may never respond, so any batches in flight to it are resent to the
// new leader.
func (s *session) moved(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.link != nil && s.link != idleLink && s.link.node != node {
		s.link.fail()
	}
}

// idleLink is the placeholder link of an idle, unconnected session. It exists because session.add wakes only sessions that have a link.
var idleLink = &publishLink{}

// use resends the unconfirmed batches, then sends new batches until the link breaks. It reports whether any response arrived.
func (s *session) use(ctx context.Context, link *publishLink) bool {
	began := time.Now()
	s.mu.Lock()
	s.link = link
	again := slices.Clone(s.flights)
	first := uint64(0)
	if len(again) > 0 {
		first = again[0].seq
	}
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		s.link = nil
		s.pace(false)
		if s.disconnectedAt.IsZero() || time.Since(began) >= s.e.cfg.PublishTimeout {
			s.disconnectedAt = time.Now() // start the publish timeout at the first disconnect, and restart it only if the link outlasted that timeout
		}
		s.mu.Unlock()
	}()
	for _, f := range again {
		if link.send(f) != nil {
			return false
		}
	}
	progress := func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.flights) == 0 || s.flights[0].seq > first
	}
	for {
		for f := s.next(); f != nil; f = s.next() {
			if link.send(f) != nil {
				return progress()
			}
		}
		select {
		case <-ctx.Done():
			return progress()
		case <-link.broken:
			return progress()
		case <-s.wake:
		}
	}
}

// handleResponse handles the leader's response to a batch sent over the given link.
func (s *session) handleResponse(link *publishLink, a queue.Result, seq uint64, err error) {
	switch {
	case err != nil:
		link.fail()
		return
	case a.Status == queue.Gap:
		s.restartAfterRecovery(link, seq)
		link.fail() // an earlier batch was lost, so resend all unconfirmed batches
		return
	case a.Status == queue.Relocated:
		s.mu.Lock()
		if s.link == link && len(s.flights) > 0 && s.flights[0].seq == seq {
			s.voided, s.away, s.link = true, a.Away, nil
		}
		s.mu.Unlock()
		link.fail()
		return
	case a.Status == queue.Stale:
		s.e.logger.Error("publish session rejected because a newer process of this node is running", "group", s.target.Group)
		link.fail()
		return
	}
	s.mu.Lock()
	if s.link != link || len(s.flights) == 0 || s.flights[0].seq != seq {
		s.mu.Unlock() // a stale response from an earlier link; the batch has been resent
		return
	}
	f := s.flights[0]
	s.flights = slices.Delete(s.flights, 0, 1)
	s.disconnectedAt, s.silent, s.confirmedAt = time.Time{}, false, time.Now()
	if s.target.Group != 0 && len(s.flights)+len(s.sealed) == 0 {
		s.linger.begin(f.receipts, s.receipts, s.confirmedAt.Sub(f.sent))
	}
	s.pace(true)
	send := s.ready()
	s.mu.Unlock()
	if send {
		s.signal()
	}
	link.stats.record(f)
	s.release(f)
	refused := f.refused(a.Refused)
	if len(a.Sealed) > 0 {
		s.e.awaitDeletion(f, a.Sealed, refused)
	}
	s.e.completeDeletedParts(f, refused)
	complete(f.receipts, refused, nil)
}

// restartAfterRecovery handles a group that lost confirmed batches in a forced recovery. The group accepts no later batch until it gets the
// lost ones, but the edge no longer has them. The session therefore takes a new ID and renumbers its unconfirmed batches from 1. This
// creates no duplicates, because the group cannot have applied any batch after the gap.
func (s *session) restartAfterRecovery(link *publishLink, seq uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.target.Group == 0 || s.link != link || len(s.flights) == 0 || s.flights[0].seq != seq {
		return
	}
	s.e.logger.Warn("queue group lost confirmed messages in a forced recovery or on restored disks; publishing continues", "group", s.target.Group, "first_unconfirmed_batch", seq)
	if report := s.e.cfg.OnLoss; report != nil {
		go report(s.target.Group, s.confirmedAt) // it may wait for locks that precede s.mu
	}
	s.id.Incarnation, s.seq, s.link = s.id.Incarnation+mix, 0, nil // clearing s.link makes handleResponse ignore responses with the old numbers
	for _, list := range [][]*flight{s.flights, s.sealed} {
		for i, f := range list {
			s.seq++
			again := *f // copy, because another goroutine may still be sending the original
			again.seq, again.batch = s.seq, queue.Renumber(f.batch, s.id, s.seq)
			list[i] = &again
		}
	}
}

// refused converts the batch positions of refused messages to indexes into f.receipts.
func (f *flight) refused(ordinals []uint32) []int {
	if len(ordinals) == 0 {
		return nil
	}
	list := make([]int, len(ordinals))
	for i, o := range ordinals {
		list[i] = f.arrived(o)
	}
	slices.Sort(list)
	return slices.Compact(list) // the ordinals of a sub-batch share one receipt
}

// arrived converts a message's position in the batch to its index in f.receipts.
func (f *flight) arrived(ordinal uint32) int {
	if f.arrival != nil {
		return f.arrival[ordinal]
	}
	return int(ordinal)
}

// arrivals returns flight.arrival for the batch that b has just sealed, which has n ordinals.
func arrivals(b *queue.Builder, n int) []int {
	same := 0
	for same < n && b.Arrival(uint32(same)) == same {
		same++
	}
	if same == n {
		return nil
	}
	list := make([]int, n)
	for i := range list {
		list[i] = b.Arrival(uint32(i))
	}
	return list
}

// abandon completes all pending publishes after the host of their transient queues is gone. In-flight batches may have reached the host, so
// they fail with ErrLost. Unsent messages are treated as if their queue had been deleted.
func (s *session) abandon() {
	s.mu.Lock()
	s.over = true
	s.seal()
	lost, nowhere := s.flights, s.sealed
	s.flights, s.sealed = nil, nil
	s.mu.Unlock()
	if s.unlisted.Load() {
		s.e.recent.CompareAndSwap(s, nil)
		lost, nowhere = nil, append(lost, nowhere...)
	}
	for _, f := range lost {
		s.release(f)
		complete(f.receipts, nil, ErrLost)
	}
	for _, f := range nowhere {
		s.release(f)
		for _, r := range f.receipts {
			s.completeUnsent(r)
		}
	}
}

// completeUnsent answers a message of an abandoned session. A queue may have left an unlisted group by a move, and then it still exists.
func (s *session) completeUnsent(r confirm.Receipt) {
	if !s.unlisted.Load() {
		s.e.deletions.completeUnstored(r)
		return
	}
	s.e.recent.CompareAndSwap(s, nil)
	r.Notify(ErrUnanswered)
}
