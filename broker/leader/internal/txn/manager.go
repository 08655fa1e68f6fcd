package txn

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/leader/internal/store"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/queuelog"
)

// Request mirrors leader.TxRequest.
type Request struct {
	Command  queue.Tx
	Messages []byte
	From     tracker.Edge
}

// Host is the engine's side of a Manager.
type Host interface {
	// Queue returns the message tracker of a queue, or nil if the queue is deleted or relocated.
	Queue(id queue.ID) *tracker.Queue
	// Relocated reports whether a move is the reason why Queue has returned nil.
	Relocated(id queue.ID) bool
	// Unpin calls q.Unpin, unless the queue has been removed.
	Unpin(q *tracker.Queue, t *queue.TxSettlement, committed bool)
	// Transact applies a step and waits for its result. It is never called on the engine's goroutine.
	Transact(ctx context.Context, step queue.Tx) error
}

// Peers mirrors leader.TxPeers.
type Peers interface {
	Resolve(ctx context.Context, primary queue.TxTarget, id queue.TxID) (committed bool, err error)
	Finish(ctx context.Context, participant queue.TxTarget, id queue.TxID) error
}

var errNoRoom = errors.New("the memory for transient queues is full")

// Manager holds the transactions of one log. Set its exported fields, then call Start.
type Manager struct {
	Loop  *loop.Loop
	Log   queuelog.Log
	Store *store.Reader
	Batch *control.Batch
	Host  Host
	Peers Peers // nil disables recovery

	// parts holds the transaction parts that are prepared or have a TxCommit or TxPrepare in flight.
	parts map[queue.TxID]*part
	// queued has a key for each transaction with a step in flight. The value lists the transaction's waiting steps.
	queued map[queue.TxID][]func()

	sharing  sharing
	recovery recovery
}

// part is this log's share of a transaction. The deliveries that it settles stay unacknowledged until the transaction ends.
type part struct {
	settlements []queue.TxSettlement
	queues      []*tracker.Queue // one for each settlement; nil if the queue is deleted
	heard       time.Time        // when the coordinator last showed that it is running
}

// KeepPrepared records that the coordinator of a prepared part is still running.
func (m *Manager) KeepPrepared(id queue.TxID) {
	if p := m.parts[id]; p != nil {
		p.heard = time.Now()
	}
}

// Step proposes one step of a transaction, after its earlier steps have been applied. Even a refusal goes through the log before it is
// reported. An immediate refusal could be wrong: this node may have lost leadership without noticing, and a new leader may have committed
// the transaction.
func (m *Manager) Step(r Request, done func(queue.TxResult, error)) {
	if m.sharing.holds(r) {
		m.sharing.held = append(m.sharing.held, func() { m.propose(r, done) })
		return
	}
	m.propose(r, done)
}

func (m *Manager) propose(r Request, done func(queue.TxResult, error)) {
	id := r.Command.ID
	if steps, busy := m.queued[id]; busy {
		m.queued[id] = append(steps, func() { m.propose(r, done) })
		return
	}
	batch, err := m.entry(r)
	if err != nil {
		done(queue.TxResult{}, err)
		return
	}
	m.queued[id] = nil
	counted := m.sharing.proposed(r) // the callback must not refer to r, so that r.Messages can be freed
	m.Log.Propose(batch, func(answers []queue.Result, err error) {
		m.Loop.Post(func() {
			if err != nil {
				m.Loop.Fail(err) // the step's outcome is unknown, so stop; the next engine finds the outcome in the log
				return
			}
			m.stepApplied(id, answers[0].Tx.Status)
			done(answers[0].Tx, nil)
			steps := m.queued[id]
			delete(m.queued, id)
			for _, step := range steps {
				step()
			}
			m.sharing.applied(counted)
		})
	})
}

// entry returns the log entry for a step. For a new part, it pins the part's deliveries.
func (m *Manager) entry(r Request) ([]byte, error) {
	c := r.Command
	switch {
	case c.Step == queue.TxFinish:
		messages, err := m.preparedMessages(c.ID)
		return queue.EncodeMixed(messages, c), err
	case c.Step != queue.TxCommit && c.Step != queue.TxPrepare:
		return queue.EncodeCommands(c), nil
	case m.parts[c.ID] != nil: // a retry for a part that is already prepared; TxForget returns the part's state without changing it
		c.Step, c.Settlements = queue.TxForget, nil
		return queue.EncodeCommands(c), nil
	}
	if len(r.Messages) > 0 && !m.Log.HasRoom(len(r.Messages)) {
		return nil, errNoRoom
	}
	c.Refusal = m.checkHeld(r)
	if c.Refusal.Reason != 0 {
		c.Step, c.Peers, c.Settlements = queue.TxAbort, nil, nil
		return queue.EncodeCommands(c), nil
	}
	c.Settlements = slices.Clone(c.Settlements) // Pin modifies the settlements
	m.addPart(c.ID, c.Settlements, (*tracker.Queue).Pin)
	return queue.EncodeMixed(r.Messages, c), nil
}

// preparedMessages copies the messages of a prepared part into a new batch. They cannot be enqueued from the original log entry: a queue's
// messages must be in log order, and other messages may have been appended since the part was prepared.
func (m *Manager) preparedMessages(id queue.TxID) ([]byte, error) {
	var p *queue.PreparedPart
	m.Log.Locked(func(s *queue.State) { p = s.PreparedPart(id) })
	if p == nil || len(p.Sections) == 0 {
		return nil, nil
	}
	var b queue.Builder
	const usualOverhead = 256 // estimated size of a message excluding its body
	size := 0
	for _, s := range p.Sections {
		size += int(s.Bytes) + usualOverhead*int(s.Count)
	}
	b.Expect(size)
	for _, s := range p.Sections {
		for i := range s.Count {
			encoded, err := m.Log.Encoded(queue.Ref{Index: p.Index, Ordinal: s.First + i})
			if err == nil {
				err = b.AddEncoded(s.Queues, encoded)
			}
			if err != nil {
				m.Store.Report(err, "entry", p.Index)
				return nil, err // the part stays prepared, and its coordinator or the recovery tries again
			}
		}
	}
	return b.SealCarried(), nil
}

// stepApplied settles or unpins the deliveries of a finished transaction part.
func (m *Manager) stepApplied(id queue.TxID, status queue.TxStatus) {
	m.watch()
	p := m.parts[id]
	switch {
	case p == nil:
	case status == queue.TxPrepared:
		p.heard = time.Now()
	default:
		delete(m.parts, id)
		for i, q := range p.queues {
			m.Host.Unpin(q, &p.settlements[i], status == queue.TxCommitted)
		}
	}
}

// checkHeld refuses a request unless its edge still holds all the deliveries being settled.
func (m *Manager) checkHeld(r Request) queue.TxRefusal {
	for i := range r.Command.Settlements {
		t := &r.Command.Settlements[i]
		q := m.Host.Queue(t.Queue)
		if q == nil && m.Host.Relocated(t.Queue) { // the coordinator tries again
			return queue.TxRefusal{Reason: queue.TxLocked, Queue: t.Queue}
		}
		if q == nil {
			return queue.TxRefusal{Reason: queue.TxQueueDeleted, Queue: t.Queue}
		}
		if refusal := q.CheckHeld(t, r.From); refusal.Reason != 0 {
			return refusal
		}
	}
	return queue.TxRefusal{}
}

// addPart registers a part and pins its deliveries.
func (m *Manager) addPart(id queue.TxID, settlements []queue.TxSettlement, pin func(*tracker.Queue, *queue.TxSettlement)) {
	p := &part{settlements: settlements, heard: time.Now()}
	for i := range settlements {
		q := m.Host.Queue(settlements[i].Queue)
		p.queues = append(p.queues, q)
		if q != nil {
			pin(q, &settlements[i])
		}
	}
	m.parts[id] = p
}

const (
	// maxEagerCommits is the number of transactions in flight at which further ones wait. A few clients therefore never wait for each other.
	maxEagerCommits = 4
	// maxSharedBytes is the size at which a transaction's bytes cost more than its sync, so that waiting gains nothing.
	maxSharedBytes = 64 << 10
)

// sharing lets the small single-part transactions of many clients share a sync. Raft syncs whatever has been proposed, so transactions that
// arrive one by one cause many small syncs in a row. sharing holds them until those in flight are applied, and then proposes them together.
//
// A held transaction has not been checked and pins nothing, so the wait has the same effects as a delay in the network.
type sharing struct {
	inFlight int      // proposed transactions for which canShare is true
	held     []func() // each proposes one transaction; empty if inFlight is 0
}

func canShare(r Request) bool {
	return r.Command.Step == queue.TxCommit && len(r.Command.Peers) == 0 && len(r.Messages) < maxSharedBytes
}

// holds reports whether r must wait.
func (s *sharing) holds(r Request) bool {
	return canShare(r) && (s.inFlight >= maxEagerCommits || len(s.held) > 0)
}

// proposed records a proposal, and reports whether it counts as in flight.
func (s *sharing) proposed(r Request) (counted bool) {
	counted = canShare(r)
	if counted {
		s.inFlight++
	}
	return counted
}

// applied takes the result of proposed. It proposes the held transactions if the applied one was the last in flight.
func (s *sharing) applied(counted bool) {
	if !counted {
		return
	}
	s.inFlight--
	if s.inFlight > 0 {
		return
	}
	held := s.held
	s.held = nil
	for _, propose := range held {
		propose()
	}
}
