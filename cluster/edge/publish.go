package edge

import (
	"context"
	"errors"
	"slices"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
)

var (
	// ErrRefused means that a queue rejected the message. Either the queue was at its length limit, or it was sealed for a deletion that
	// never completed.
	ErrRefused = confirm.ErrRefused
	// ErrLost means that the message was lost because the node hosting its transient queue failed.
	ErrLost = confirm.ErrLost
	// ErrUnanswered means that no leader responded in time. A message that was already sent may still be enqueued.
	ErrUnanswered = errors.New("timed out waiting for the queue's leader")

	errTransientSubBatch = errors.New("a transient queue cannot store a sub-batch")
)

// Publish sends m to the given queues by copying it into each affected group's open batch. The receipt r is notified once, after all those
// groups have committed and applied the message. If too much data is unconfirmed, Publish blocks until there is room or ctx is canceled.
func (e *Edge) Publish(ctx context.Context, to []queue.ID, m *queue.Message, r confirm.Receipt) error {
	if err := m.ValidateFor(to); err != nil {
		return err
	}
	// A moved or dead-lettered message must be confirmed only if it was stored, because a confirm makes the source queue drop its copy.
	// After a nack, the source queue routes the message again.
	r.MustStore = r.MustStore || m.Passed || m.DuplicateCheck == queue.NeverDuplicate()
	return e.publishRouted(ctx, to, m, r)
}

func (e *Edge) publishRouted(ctx context.Context, to []queue.ID, m *queue.Message, r confirm.Receipt) error {
	routes := e.reroutes.Load()
	if len(to) == 1 {
		t, ok := e.route(to[0])
		if !ok {
			e.deletions.completeUnstored(r)
			return nil
		}
		return e.publish(ctx, t, to, routes, m, r)
	}
	return e.publishToSeveral(ctx, to, routes, m, r)
}

// publishToSeveral groups the queues by target and publishes m once per target. For a typical fanout, the temporary slices stay on the
// stack. A linear search is enough, because there are only a few targets per node.
func (e *Edge) publishToSeveral(ctx context.Context, to []queue.ID, routes uint64, m *queue.Message, r confirm.Receipt) error {
	var moved *movedMessage
	if r.MustStore && r.Confirms != nil && len(to) > 0 {
		moved = &movedMessage{receipt: r, deletions: &e.deletions, queues: uint64(len(to))}
		r.Confirms = moved
	}
	r.MustStore = false // one deleted destination must not fail the move; movedMessage fails it only if all were deleted
	targets := make([]Target, 0, 16)
	targetOf := make([]int, 0, 64) // for each queue, an index into targets, or -1 if the queue was deleted
	for _, id := range to {
		i := -1
		if t, ok := e.route(id); ok {
			if i = slices.Index(targets, t); i < 0 {
				i, targets = len(targets), append(targets, t)
			}
		} else {
			e.deletions.countUnstored(r, 1)
		}
		targetOf = append(targetOf, i)
	}
	if len(targets) == 0 {
		r.Notify(nil)
		return nil
	}
	if part, rerouted := r.Confirms.(*movedPart); rerouted {
		moved, r.Confirms = part.message, part.Listener
	}
	r = r.Split(len(targets))
	var err error
	queues := make([]queue.ID, 0, 64)
	for i, t := range targets {
		queues = queues[:0]
		for j, id := range to {
			if targetOf[j] == i {
				queues = append(queues, id)
			}
		}
		part := r
		if moved != nil {
			part.Confirms = &movedPart{r.Confirms, moved, append([]queue.ID(nil), queues...)}
		}
		if perr := e.publish(ctx, t, queues, routes, m, part); perr != nil {
			err = errors.Join(err, perr)
		}
	}
	return err
}

func (e *Edge) publish(ctx context.Context, t Target, to []queue.ID, routes uint64, m *queue.Message, r confirm.Receipt) error {
	if t.Group == 0 && m.IsSubBatch() {
		return errTransientSubBatch
	}
	if m.Hops > 0 && t.Group == 0 {
		m = e.onward(&t, m)
	}
	s, err := e.session(t)
	if err == nil {
		err = s.add(ctx, to, routes, m, r)
	}
	if errors.Is(err, errRerouted) {
		return e.publishRouted(ctx, slices.Clone(to), m, r) // the clone keeps the caller's list on the stack
	}
	return err
}

// onward prepares a copy of a dead letter for a transient destination queue. If the source queue is transient too, forwarding frees memory.
// onward then sets t.Moves or t.Hops to select a separate session, which bypasses publishes that are waiting for memory.
func (e *Edge) onward(t *Target, m *queue.Message) *queue.Message {
	on := *m
	switch {
	case !m.Moves: // the source queue is replicated, so forwarding frees no memory and can wait like any other publish
		on.Hops = 0
	case t.Home == e.cfg.Self.Node:
		t.Moves = true
	default:
		on.Moves, t.Hops = false, on.Hops
	}
	return &on
}

// complete reports the outcome to each receipt of a batch. The argument "refused" holds ascending indexes into receipts. Consecutive
// delivery tags of one channel are reported in one call.
func complete(receipts []confirm.Receipt, refused []int, err error) {
	tags := make([]uint64, min(len(receipts), 256))
	n := 0
	var to confirm.Listener
	flush := func() {
		if n > 0 {
			to.Confirmed(tags[:n], err)
			n = 0
		}
	}
	for i, r := range receipts {
		if r.Confirms == nil {
			if len(refused) > 0 && refused[0] == i {
				refused = refused[1:]
			}
			continue
		}
		if len(refused) > 0 && refused[0] == i {
			refused = refused[1:]
			flush()
			r.Notify(ErrRefused)
			continue
		}
		if r.Confirms != to || n == len(tags) {
			flush()
			to = r.Confirms
		}
		tags[n] = r.Tag
		n++
	}
	flush()
}
