package txn

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
)

// These durations affect only how soon a transaction ends, not its atomicity, because a single log (the primary) decides the outcome.
const (
	// resolveAfter is how long a participant waits for a silent coordinator before it asks the deciding (primary) log for the outcome.
	resolveAfter = 2 * time.Second
	// finishAfter is the time allowed for the coordinator to send a decision to the participants. After that, the primary sends it.
	finishAfter = 5 * time.Second
	// recordRetention is the minimum time for which the results of a coordinator's last transactions are kept.
	recordRetention = 2 * time.Minute
	// txCheckInterval is how often the timeouts above are checked while a transaction is unfinished.
	txCheckInterval = 250 * time.Millisecond
)

// recovery ends the transactions of failed coordinators, and removes their records from the log.
type recovery struct {
	ctx     context.Context // ends with the engine
	timer   loop.Timer
	running map[queue.TxID]struct{}  // transactions whose recovery is in progress
	decided map[queue.TxID]time.Time // when each decision was first seen
	swept   time.Time
	seen    map[queue.Session]queue.Range // the transaction results seen by the previous call of forgetOldResults
}

// Start takes over the transactions in the log. It runs before the engine handles any request.
func (m *Manager) Start(ctx context.Context) {
	m.parts, m.queued = make(map[queue.TxID]*part), make(map[queue.TxID][]func())
	m.recovery = recovery{ctx: ctx, running: make(map[queue.TxID]struct{}), swept: time.Now()}
	m.recovery.timer.Do = m.check
	var prepared []*queue.PreparedPart
	m.Log.Locked(func(s *queue.State) { prepared = slices.Collect(s.PreparedParts()) })
	for _, p := range prepared {
		m.addPart(p.ID, p.Settlements, (*tracker.Queue).PinPrepared)
	}
	m.check()
}

// watch schedules a call to m.check.
func (m *Manager) watch() {
	m.Loop.By(&m.recovery.timer, time.Now().Add(txCheckInterval))
}

// check starts the recovery of overdue transactions. It stops rescheduling itself once the log has no transactions.
func (m *Manager) check() {
	r, now := &m.recovery, time.Now()
	var (
		prepared  []*queue.PreparedPart
		decisions map[queue.TxID][]queue.TxTarget
		records   map[queue.Session]queue.Range
	)
	m.Log.Locked(func(s *queue.State) {
		prepared, decisions, records = slices.Collect(s.PreparedParts()), maps.Collect(s.TxDecisions()), maps.Collect(s.TxRecords())
	})
	for _, p := range prepared {
		if part := m.parts[p.ID]; part != nil && now.Sub(part.heard) >= resolveAfter {
			m.recoverTx(p.ID, func(ctx context.Context) (queue.Tx, error) { return m.resolve(ctx, p) })
		}
	}
	decided := make(map[queue.TxID]time.Time, len(decisions))
	for id, participants := range decisions {
		since, known := r.decided[id]
		if !known {
			since = now
		}
		decided[id] = since
		if now.Sub(since) >= finishAfter {
			m.recoverTx(id, func(ctx context.Context) (queue.Tx, error) { return m.finish(ctx, id, participants) })
		}
	}
	r.decided = decided
	if now.Sub(r.swept) >= recordRetention {
		m.forgetOldResults(records)
	}
	if len(prepared)+len(decisions) > 0 {
		m.watch()
	} else if len(records) > 0 {
		m.Loop.By(&r.timer, r.swept.Add(recordRetention))
	}
}

// recoverTx contacts the other logs on a new goroutine, and applies the resulting step to the local log. On failure,
// a later check retries the recovery.
func (m *Manager) recoverTx(id queue.TxID, call func(context.Context) (queue.Tx, error)) {
	r := &m.recovery
	if _, running := r.running[id]; running || m.Peers == nil {
		return
	}
	r.running[id] = struct{}{}
	m.Loop.Go(func() {
		step, err := call(r.ctx)
		if err == nil {
			err = m.Host.Transact(r.ctx, step)
		}
		if err != nil && r.ctx.Err() == nil {
			m.Loop.Logger.Warn("transaction recovery failed; will retry", "transaction", id.Number, "error", err)
		}
		m.Loop.Post(func() { delete(r.running, id) })
	})
}

// resolve asks the primary for a prepared part's outcome, and returns the step that applies that outcome.
func (m *Manager) resolve(ctx context.Context, p *queue.PreparedPart) (queue.Tx, error) {
	committed, err := m.Peers.Resolve(ctx, p.Primary, p.ID)
	if committed {
		return queue.Tx{Step: queue.TxFinish, ID: p.ID}, err
	}
	return queue.Tx{Step: queue.TxAbort, ID: p.ID, Refusal: queue.TxRefusal{Reason: queue.TxTimedOut}}, err
}

// finish makes all participants apply a decision, and returns the step that deletes the decision record.
func (m *Manager) finish(ctx context.Context, id queue.TxID, participants []queue.TxTarget) (_ queue.Tx, err error) {
	for _, participant := range participants {
		err = errors.Join(err, m.Peers.Finish(ctx, participant, id))
	}
	return queue.Tx{Step: queue.TxForget, ID: id, Finished: []uint64{id.Number}}, err
}

// forgetOldResults deletes the transaction results that already existed at the previous call. A coordinator normally deletes its old
// results during its next transaction, so the results of its final transactions would otherwise stay forever.
func (m *Manager) forgetOldResults(records map[queue.Session]queue.Range) {
	r := &m.recovery
	for coordinator, old := range r.seen {
		if now, ok := records[coordinator]; ok && now.First <= old.Last {
			id := queue.TxID{Coordinator: coordinator, Number: old.Last}
			m.Batch.Submit(queue.Tx{Step: queue.TxForget, ID: id, Floor: old.Last + 1}, nil)
		}
	}
	r.seen, r.swept = records, time.Now()
}
