package mqtt

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/internal/digest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

// flowWriter stores the unfinished QoS flows of a durable session. The flows start in the session's record in the meta
// group. From cluster level 4, the session's first QoS 2 step or replay note moves them to a queue group for the rest of the
// session. A session that needs neither therefore never waits for that group.
//
// The same move migrates upgraded and restored sessions. A connection numbers its updates, so that the group applies each one once.
type flowWriter struct {
	conn   *conn
	inMeta atomic.Int32 // number of updates in flight to the meta group

	storesDigests bool          // whether the session has a record, at a cluster level that has digests
	loaded        digest.Stored // the digests that resume found

	mu      sync.Mutex
	group   uint64        // 0 for the meta group
	updates uint64        // the number of updates that were sent to the queue group
	moving  chan struct{} // set during the move, and closed at its end
	held    []heldUpdate  // submitted during the move
	failed  error         // error from a failed move; if set, the location of the flows is unknown
}

type heldUpdate struct {
	update  mqttstate.Update
	digests digest.Steps
	done    func(error)
}

var errFlowsLost = fmt.Errorf("%w: a queue group lacks part of this session's QoS 2 state; reconnect", mqttstate.ErrUnavailable)

// flowError returns the error of a change to a queue group's flows.
func flowError(r queue.FlowResult, err error) error {
	switch {
	case err != nil, r.Status == queue.FlowApplied:
		return err
	case r.Status == queue.FlowFenced:
		return mqttstate.ErrFenced
	case r.Status == queue.FlowLimited:
		return fmt.Errorf("%w: the session has more than %d unfinished messages", mqttstate.ErrLimit, queue.MaxFlows)
	}
	return errFlowsLost
}

// resume loads the session's flows from their queue group into record. It also fences off the session's earlier connections in that group.
// For staleBelow, see mqttstate.Session.LoadFlows.
func (w *flowWriter) resume(ctx context.Context, record *mqttstate.Session) (staleBelow uint64, err error) {
	w.conn.server.node.Definitions.View(func(t *topology.Topology) { w.storesDigests = t.Level() >= level.Seventh })
	w.storesDigests = w.storesDigests && w.conn.server.flowsInGroups()
	if record.Flows.Group == 0 {
		return 0, nil
	}
	stored, err := w.takeRecord(ctx, record.Flows.Group, queue.FlowChange{Action: queue.FlowResume, Session: record.FlowSession()})
	if err != nil {
		return 0, err
	}
	w.group, w.loaded = record.Flows.Group, digest.Load(stored) // no other goroutine uses the writer yet
	return record.LoadFlows(stored), nil
}

// takeRecord applies a FlowCreate or a FlowResume.
func (w *flowWriter) takeRecord(ctx context.Context, group uint64, change queue.FlowChange) (*queue.FlowRecord, error) {
	var result queue.FlowResult
	outcome := make(chan error, 1)
	w.conn.server.cluster.Flows.Submit(group, change, func(r queue.FlowResult, err error) {
		result = r
		outcome <- flowError(r, err)
	})
	if err := awaitAll(ctx, outcome, 1); err != nil {
		return nil, err
	}
	return result.Record, nil
}

// submit stores an update, preserving submission order. Any goroutine may call submit. The callback must not block or submit another
// update.
func (w *flowWriter) submit(u mqttstate.Update, done func(error)) {
	w.submitWithDigests(u, digest.Steps{}, done)
}

// submitWithDigests is submit for an update that starts QoS 2 steps. Only a queue group stores their digests.
func (w *flowWriter) submitWithDigests(u mqttstate.Update, digests digest.Steps, done func(error)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.submitLocked(u, digests, done)
}

func (w *flowWriter) submitLocked(u mqttstate.Update, digests digest.Steps, done func(error)) {
	c := w.conn
	switch {
	case w.failed != nil:
		done(w.failed)
	case w.moving != nil:
		w.held = append(w.held, heldUpdate{u, digests, done})
	case w.group == 0:
		u.Key, u.Generation = c.key, c.session.generation
		w.inMeta.Add(1)
		c.server.cluster.Store.Submit(u, func(_ mqttstate.Result, err error) {
			w.inMeta.Add(-1)
			done(err)
		})
	default:
		w.submitToGroup(digests.AddTo(u.FlowChange()), done)
	}
}

func (w *flowWriter) submitToGroup(change queue.FlowChange, done func(error)) {
	c := w.conn
	w.updates++
	change.Session, change.Number = queue.FlowSession{Producer: c.session.producer, Generation: c.session.generation}, w.updates
	c.server.cluster.Flows.Submit(w.group, change, func(r queue.FlowResult, err error) { done(flowError(r, err)) })
}

// applyInGroup applies a FlowUpdate that the meta group cannot store. Call moveIfPossible first.
func (w *flowWriter) applyInGroup(ctx context.Context, change queue.FlowChange) error {
	outcome := make(chan error, 1)
	w.mu.Lock()
	switch {
	case w.failed != nil:
		outcome <- w.failed
	case w.group == 0:
		outcome <- fmt.Errorf("%w: no queue group can store this session's progress", mqttstate.ErrUnavailable)
	default:
		w.submitToGroup(change, func(err error) { outcome <- err })
	}
	w.mu.Unlock()
	return awaitAll(ctx, outcome, 1)
}

// apply is like submit, but waits for the outcome.
func (w *flowWriter) apply(ctx context.Context, u mqttstate.Update) error {
	outcome := make(chan error, 1)
	w.submit(u, func(err error) { outcome <- err })
	return awaitAll(ctx, outcome, 1)
}

// moveIfPossible moves the flows out of the meta group. It is called before each QoS 2 step and each replay note.
func (w *flowWriter) moveIfPossible(ctx context.Context) error {
	w.mu.Lock()
	moved := w.group != 0
	w.mu.Unlock()
	if moved || !w.conn.server.flowsInGroups() {
		return nil
	}
	group, ok := w.chooseGroup()
	if !ok {
		return nil
	}
	began, err := w.beginMove(ctx)
	if !began {
		return err
	}
	err = onOwnStack(func() error { return w.move(ctx, group) })
	w.mu.Lock()
	defer w.mu.Unlock()
	close(w.moving)
	w.moving, w.group, w.failed = nil, group, err
	for _, h := range w.held {
		w.submitLocked(h.update, h.digests, h.done)
	}
	w.held = nil
	return err
}

// beginMove reports whether the caller must move the flows. If another goroutine is moving them, beginMove waits for that move.
func (w *flowWriter) beginMove(ctx context.Context) (began bool, _ error) {
	w.mu.Lock()
	other := w.moving
	began = other == nil && w.group == 0
	if began {
		w.moving = make(chan struct{})
	}
	w.mu.Unlock()
	if other != nil && !wait.On(ctx, other) {
		return false, ctx.Err()
	}
	return began, nil
}

// chooseGroup picks a group for the flows. It prefers the group hosting the session's queue, because the session already depends on that
// group.
func (w *flowWriter) chooseGroup() (group uint64, ok bool) {
	c := w.conn
	if q := c.durableQueue(mqttstate.QueueName(c.key.ClientID)); q != nil {
		group = q.Group
	}
	return c.server.cluster.Flows.Place(group)
}

// move copies the flows to a group, and then records their location. If the connection ends between the two steps, the
// session's record remains valid, and the group's leader deletes the copy.
func (w *flowWriter) move(ctx context.Context, group uint64) error {
	c, store := w.conn, w.conn.server.cluster.Store
	if w.inMeta.Load() > 0 { // use an empty update as a barrier to wait for the pending updates
		if err := c.update(ctx, mqttstate.Update{}); err != nil {
			return err
		}
	}
	var record *mqttstate.Session
	store.Read(func(s *mqttstate.State) { record, _ = s.Session(c.key) })
	if record == nil || record.Generation != c.session.generation {
		return mqttstate.ErrFenced
	}
	copied, err := w.takeRecord(ctx, group, record.CopyFlows())
	if err != nil {
		return err
	}
	_, err = store.Apply(ctx, mqttstate.MoveFlows{Key: c.key, Generation: record.Generation, To: mqttstate.FlowLocation{Group: group, Epoch: copied.Epoch}})
	return err
}

func (s *Server) flowsInGroups() bool { return s.cluster.Flows != nil && s.cluster.Flows.Enabled() }
