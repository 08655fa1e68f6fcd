package queuemove

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cmd/node/internal/standby/queuecopy"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// roundBytes limits the messages of a round, and so how long it keeps the source's log from being compacted.
	roundBytes = 32 << 20
	// The queue is held after a complete round that took less than shortRound, or after maxCompleteRounds slower ones.
	shortRound        = 150 * time.Millisecond
	maxCompleteRounds = 10
	// A move fails if the queue has been held for maxHold, or if the copy has come no closer to its source for patience.
	maxHold  = 5 * time.Second
	patience = time.Minute
	// deadLetterPatience limits the wait for the responses to dead letters. It outlasts an election in a target's group.
	deadLetterPatience = 15 * time.Second
)

var (
	errOutdated  = errors.New("the target group has refused the copy; it may be frozen, or may still have the queue")
	errCopyAhead = errors.New("the queue has gone back in time since the move began, as after a restored disk snapshot; try again")
	errNoCatchUp = fmt.Errorf("the queue has grown faster than it could be copied for %v; slow its publishers or add consumers, and try again", patience)
)

// move is one leader's work on the move of a queue.
type move struct {
	*Mover
	queue   *topology.Queue
	plan    topology.QueueMove
	engine  *leader.Engine
	replica *group.Group
	logger  *slog.Logger

	epoch    uint64       // of the copy; see queue.OpenCopy
	since    uint64       // the source's log index at the last complete round
	settings queue.Revise // what this attempt has sent to the copy
	disk     *reservation

	least      uint64    // the fewest bytes that the copy has lacked
	progressed time.Time // when least was reached
	held       time.Time // when the queue was first found held, or zero
	firstWait  time.Time // when this attempt first waited for a dead letter, or zero
	holdAsked  bool      // a hold that has timed out may still commit
}

func newMove(m *Mover, q *topology.Queue, engine *leader.Engine, replica *group.Group) *move {
	plan := q.Move()
	logger := m.cfg.Logger.With("vhost", q.VHost, "queue", q.Name, "from_group", plan.From, "to_group", plan.To)
	disk := &reservation{admin: m.cfg.Admin, queue: q, logger: logger}
	return &move{Mover: m, queue: q, plan: plan, engine: engine, replica: replica, logger: logger, disk: disk, least: 1<<64 - 1}
}

// run returns when the move has been decided, or when ctx ends.
func (m *move) run(ctx context.Context) {
	if !m.isHeld() { // a held queue must not wait for other copies
		m.disk.reserve(ctx)
		if !wait.Send(ctx, m.slots, struct{}{}) {
			return
		}
		defer func() { <-m.slots }()
	}
	began := time.Now()
	m.progressed = began
	end := topology.EndMove{ID: m.queue.ID, Number: m.plan.Number, Group: m.plan.To}
	if err := m.copyWithRetries(ctx); err != nil {
		end.Group, end.Failure = m.plan.From, err.Error()
	}
	for retry := retryDelays; ctx.Err() == nil; wait.Sleep(ctx, retry.Next()) {
		// The decision ends ctx as soon as this node applies it.
		deciding, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		r, err := m.cfg.Meta.Apply(deciding, end)
		cancel()
		switch {
		case err != nil:
			m.logger.Debug("cannot end the move of a queue; will retry", "error", err)
			continue
		case end.Failure != "":
			m.logger.Warn("move of a queue failed; the queue stays in its group", "reason", end.Failure)
		case r.Queue != nil && r.Queue.Group == m.plan.To:
			m.logger.Info("queue moved", "reason", m.plan.Reason, "took", time.Since(began), "held_for", time.Since(m.held))
		}
		return
	}
}

var retryDelays = backoff.Exponential{First: 20 * time.Millisecond, Limit: time.Second}

// copyWithRetries returns nil once the queue is held and the target group has committed all of it.
func (m *move) copyWithRetries(ctx context.Context) error {
	for retry := retryDelays; ; {
		err := m.attempt(ctx)
		m.cfg.Meta.View(func(t *topology.Topology) {
			if err != nil && t.Closed() != nil {
				err = permanent{t.Closed()}
			}
		})
		_, final := errors.AsType[permanent](err)
		switch {
		case err == nil, final, errors.Is(err, round.ErrDiverged), errors.Is(err, round.ErrMalformed), errors.Is(err, leader.ErrTooManyDeadLetters):
			return err
		case errors.Is(err, round.ErrNoSpace):
			return fmt.Errorf("a node of queue group %d has a disk alarm; free disk space there, or choose another node", m.plan.To)
		case errors.Is(err, round.ErrNoMemory):
			return fmt.Errorf("a node of queue group %d has a memory alarm; clear it, or choose another node", m.plan.To)
		case m.isHeld() && time.Since(m.held) >= maxHold, time.Since(m.progressed) >= patience:
			return fmt.Errorf("no progress: %w", err)
		}
		m.logger.Debug("move of a queue interrupted; will retry", "error", err)
		if !wait.Sleep(ctx, retry.Next()) {
			return err
		}
	}
}

// permanent is an error that no further attempt would avoid.
type permanent struct{ error }

func (m *move) isHeld() (yes bool) {
	m.replica.Locked(func(s *queue.State) {
		r, _ := s.Relocation(m.queue.ID)
		yes = r.Phase == queue.OnHold && r.Number == m.plan.Number
	})
	if yes && m.held.IsZero() {
		m.held = time.Now()
	}
	return yes
}

// limited bounds one step of the move.
func (m *move) limited(ctx context.Context, step func(context.Context) error) error {
	deadline := m.progressed.Add(2 * patience)
	if m.isHeld() {
		deadline = m.held.Add(maxHold)
	} else if m.holdAsked {
		deadline = time.Now().Add(maxHold)
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	return step(ctx)
}

func (m *move) attempt(ctx context.Context) error {
	if err := m.limited(ctx, m.open); err != nil {
		return err
	}
	ctx, resumeDeadLetters := context.WithCancel(ctx)
	defer resumeDeadLetters()
	for slow := 0; ; {
		var r roundResult
		began := time.Now()
		err := m.limited(ctx, func(ctx context.Context) (err error) { r, err = m.round(ctx); return err })
		short := time.Since(began) < shortRound
		if r.complete && !short {
			slow++
		}
		switch {
		case err != nil, r.complete && r.held:
			return err
		case r.held:
		case r.complete && (short || slow >= maxCompleteRounds):
			if err := m.hold(ctx); err != nil {
				return err
			}
		case time.Since(m.progressed) >= patience:
			return permanent{errNoCatchUp}
		default:
			m.disk.report(ctx)
		}
	}
}

// open makes this attempt the only writer of the copy. A new leader starts the copy again, because the queue may have been restored since,
// and would then have other messages under the copied numbers. A held queue has not changed since its copy was started.
func (m *move) open(ctx context.Context) error {
	restart := m.epoch == 0 && !m.isHeld()
	m.cfg.Meta.View(func(t *topology.Topology) { restart = restart && t.Level() >= level.Seventh })
	open := queue.Relocate{Queue: m.queue.ID, Number: m.plan.Number, Step: queue.OpenCopy}
	if restart {
		m.replica.Locked(func(s *queue.State) { open.Step, open.Proof = queue.RestartCopy, s.Proof(m.queue.ID) })
	}
	results, err := m.cfg.Groups.Propose(ctx, m.plan.To, queue.EncodeCommands(open))
	if err != nil {
		return err
	}
	if len(results) > 0 && results[0].Status == queue.Gap {
		return permanent{errCopyAhead}
	}
	if len(results) == 0 || results[0].Status != queue.Applied {
		return errOutdated
	}
	m.epoch, m.since, m.settings, m.firstWait = results[0].Count, 0, queue.Revise{}, time.Time{}
	return nil
}

// hold stops the queue, unless the meta group could not decide the move now. If a dead letter awaits a response, it only waits a
// little, so that another ordinary round copies what has arrived meanwhile.
func (m *move) hold(ctx context.Context) error {
	if err := m.limited(ctx, m.cfg.Meta.Current); err != nil {
		return err
	}
	if awaited, err := m.engine.PauseDeadLetters(ctx, m.queue.ID); err != nil {
		return err
	} else if len(awaited) > 0 {
		return m.awaitTarget(ctx, awaited[0])
	}
	m.holdAsked = true
	return m.limited(ctx, func(ctx context.Context) error { return m.engine.Hold(ctx, m.queue.ID, m.plan.Number) })
}

func (m *move) awaitTarget(ctx context.Context, id queue.ID) error {
	if m.firstWait = cmp.Or(m.firstWait, time.Now()); time.Since(m.firstWait) < deadLetterPatience {
		wait.Sleep(ctx, max(time.Since(m.firstWait)/8, retryDelays.First))
		return ctx.Err()
	}
	target := "a dead-letter target"
	m.cfg.Meta.View(func(t *topology.Topology) {
		if q := t.QueueByID(id); q != nil {
			target = fmt.Sprintf("the dead-letter target '%s'", q.Name)
		}
	})
	return permanent{fmt.Errorf("%s has not responded for %v, and a move could send it a message twice; "+
		"start its nodes, or recover or delete that queue, and try again", target, deadLetterPatience)}
}

type roundResult struct{ complete, held bool }

// round sends the copy what it lacks, up to roundBytes.
func (m *move) round(ctx context.Context) (r roundResult, err error) {
	id := m.queue.ID
	status, err := m.cfg.Groups.Status(ctx, m.plan.To, queuecopy.IncomingCopies)
	if err != nil {
		return r, err
	}
	i := slices.IndexFunc(status.Positions, func(p round.QueuePosition) bool { return p.Queue == id })
	if i < 0 {
		return r, errOutdated
	}
	if err := m.replica.AwaitCommitted(ctx, true); err != nil { // an earlier leader may have copied more than a deposed one has
		return r, err
	}
	capture, err := queuecopy.StartQueue(m.replica, id, m.plan.Number, m.since, m.cfg.Memory)
	if err != nil {
		return r, err
	}
	defer capture.Close()
	if capture.Settings != m.settings { // the status has shown that the copy exists; without it, this would create a queue
		if _, err := m.cfg.Groups.Propose(ctx, m.plan.To, queue.EncodeCommands(capture.Settings)); err != nil {
			return r, err
		}
		m.settings = capture.Settings
	}
	backlog, err := capture.Select(ctx, status.Positions[i:i+1])
	if err != nil {
		return r, err
	}
	writer := queuecopy.NewWriter(queuecopy.WriterConfig{Epoch: m.epoch, Propose: m.cfg.Groups.Propose, Memory: m.cfg.Memory})
	defer writer.Close()
	to := round.Target{Queue: queue.CopyID(id), Group: m.plan.To, Name: m.queue.Name}
	m.disk.beginRound(capture.Bytes, backlog.Bytes)
	emit := func(_ queue.ID, piece []byte) error {
		if !capture.Held { // clients must not wait for a check, and the last round is short
			if err := m.disk.spend(ctx, uint64(len(piece))); err != nil {
				return err
			}
		}
		return writer.Write(ctx, to, piece)
	}
	unfinished, err := capture.Additions(roundBytes, emit)
	if err != nil {
		return r, err
	}
	removals, lacking := round.NotEarly, uint64(0)
	if unfinished > 0 {
		removals, lacking = round.EarlyAll, backlog.Bytes
	}
	if err := capture.Removals(removals, emit); err != nil {
		return r, err
	}
	if err := writer.Flush(ctx); err != nil {
		return r, err
	}
	if r.complete, r.held = unfinished == 0, capture.Held; r.complete {
		m.since, m.disk.complete, m.disk.lacking = capture.Started().Index, true, 0
	}
	if lacking < m.least {
		m.least, m.progressed = lacking, time.Now()
	}
	return r, nil
}
