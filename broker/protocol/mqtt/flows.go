package mqtt

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
)

// flowWriter stores the unfinished QoS flows of a durable session. The flows start in the session's record in the meta
// group. From cluster level 4, the session's first QoS 2 step moves them to a queue group for the rest of the session. A
// session that never uses QoS 2 therefore never waits for that group.
type flowWriter struct {
	conn   *conn
	inMeta atomic.Int32 // the number of updates that wait for the meta group

	mu      sync.Mutex
	group   uint64 // 0 for the meta group; only the connection's goroutine changes it
	updates uint64 // the number of updates that were sent to the queue group
	moving  bool
	held    []heldUpdate // submitted during the move
	failed  error        // the move has failed, so the location of the flows is unknown
}

type heldUpdate struct {
	update mqttstate.Update
	done   func(error)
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

// resume fences the session's earlier connections in its queue group, and adds the group's flows to record. staleBelow is the
// result of mqttstate.Session.LoadFlows.
func (w *flowWriter) resume(ctx context.Context, record *mqttstate.Session) (staleBelow uint64, err error) {
	if record.Flows.Group == 0 {
		return 0, nil
	}
	stored, err := w.takeRecord(ctx, record.Flows.Group, queue.FlowChange{Action: queue.FlowResume, Session: record.FlowSession()})
	if err != nil {
		return 0, err
	}
	w.group = record.Flows.Group // no other goroutine uses the writer yet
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

// submit stores an update after all earlier ones. Any goroutine may call it. done must not block or submit another update.
func (w *flowWriter) submit(u mqttstate.Update, done func(error)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.submitLocked(u, done)
}

func (w *flowWriter) submitLocked(u mqttstate.Update, done func(error)) {
	c := w.conn
	switch {
	case w.failed != nil:
		done(w.failed)
	case w.moving:
		w.held = append(w.held, heldUpdate{u, done})
	case w.group == 0:
		u.Key, u.Generation = c.key, c.session.generation
		w.inMeta.Add(1)
		c.server.cluster.Store.Submit(u, func(_ mqttstate.Result, err error) {
			w.inMeta.Add(-1)
			done(err)
		})
	default:
		w.updates++
		change := u.FlowChange()
		change.Session, change.Number = queue.FlowSession{Producer: c.session.producer, Generation: c.session.generation}, w.updates
		c.server.cluster.Flows.Submit(w.group, change, func(r queue.FlowResult, err error) { done(flowError(r, err)) })
	}
}

// apply is like submit, but waits for the outcome.
func (w *flowWriter) apply(ctx context.Context, u mqttstate.Update) error {
	outcome := make(chan error, 1)
	w.submit(u, func(err error) { outcome <- err })
	return awaitAll(ctx, outcome, 1)
}

// moveIfPossible moves the flows out of the meta group. The connection's goroutine calls it before each QoS 2 step.
func (w *flowWriter) moveIfPossible(ctx context.Context) error {
	if w.group != 0 || !w.conn.server.flowsInGroups() {
		return nil
	}
	group, ok := w.chooseGroup()
	if !ok {
		return nil
	}
	w.mu.Lock()
	w.moving = true
	w.mu.Unlock()
	err := onOwnStack(func() error { return w.move(ctx, group) })
	w.mu.Lock()
	defer w.mu.Unlock()
	w.moving, w.group, w.failed = false, group, err
	for _, h := range w.held {
		w.submitLocked(h.update, h.done)
	}
	w.held = nil
	return err
}

// chooseGroup prefers the group of the session's queue, on which the session depends anyway.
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
	if w.inMeta.Load() > 0 { // an empty update completes after the pending ones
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
