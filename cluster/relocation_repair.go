package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/revert"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// reclaimWait is how long a group with an incomplete queue lets a group with a complete one take the queue back. A group that comes
	// later forwards its messages instead, so the time affects only their order and duplicates.
	reclaimWait = 3 * time.Second
	// forwardPause is how often a group checks whether scheduled or unacknowledged messages have become ready to forward.
	forwardPause = time.Second
)

var errMoveChanged = errors.New("the move has advanced meanwhile")

// moveRepair takes the steps of a move that need the word of another group. After a restore or a forced recovery, the meta group and each
// queue group can continue from a different moment. Its one rule is that a group drops messages only if the queue's own group, its home,
// has received them. docs/internals/moving-queues.md lists the cases.
type moveRepair struct {
	r       *reconciler
	propose func(ctx context.Context, group uint64, batch []byte) ([]queue.Result, error)
	reverts *revert.Record
}

// confirm returns nil if m is still true after a read barrier. A contradiction in m is then not the effect of lagging definitions.
func (p moveRepair) confirm(ctx context.Context, m moveState) error {
	if err := p.r.meta.Current(ctx); err != nil {
		return err
	}
	if !p.r.log.Leased() { // a deposed leader's record is outdated
		return leader.ErrNotLeading
	}
	if p.r.moveState(m.id) != m {
		return errMoveChanged
	}
	return nil
}

// confirmLater is like confirm, but first waits for reclaimWait.
func (p moveRepair) confirmLater(ctx context.Context, m moveState) error {
	if !wait.Sleep(ctx, reclaimWait) {
		return ctx.Err()
	}
	return p.confirm(ctx, m)
}

// resume runs in a queue's home, if its record contradicts the definitions. The home serves whatever it has.
func (p moveRepair) resume(ctx context.Context, m moveState) error {
	if err := p.confirm(ctx, m); err != nil {
		return err
	}
	if m.lacksCopy() && m.movingTo != 0 { // the target keeps its copy to itself while the move is active
		return p.cancel(ctx, m)
	}
	if m.lacksCopy() || !m.have.Phase.Serves() {
		if err := p.confirmLater(ctx, m); err != nil {
			return err
		}
	}
	number := m.decided()
	if m.ahead() {
		number = m.have.Number + 1
		if err := p.claim(ctx, m.id, number); err != nil {
			return err
		}
	}
	var recovered int64
	p.r.log.Locked(func(s *queue.State) { recovered = s.Lineage().RecoveredAt() })
	if m.lacksCopy() && lineage.Floor(recovered) <= m.arrival { // a forced recovery after the move has announced the loss itself
		p.report(m.id, "queue_arrived_without_copy",
			fmt.Sprintf("the queue has moved to queue group %d, which has no complete copy of it; the queue continues with the messages that this group has", m.home),
			"the queue's other messages, unless another queue group still has them and forwards them")
	}
	return p.r.arrive(ctx, m.id, number)
}

// leave runs in a group that has a queue or a copy of it, and is not its home. In a normal move, the home vouches for the messages.
func (p moveRepair) leave(ctx context.Context, m moveState) error {
	if m.have.Number > m.decided() {
		if err := p.confirm(ctx, m); err != nil {
			return err
		}
	}
	if !m.proves {
		return p.leaveUnproven(ctx, m)
	}
	var own queue.Proof
	p.r.log.Locked(func(s *queue.State) { own = s.Proof(m.id) })
	number := max(m.number, m.have.Number) + 1
	vouched, err := p.commit(ctx, m.home, queue.Relocate{Queue: m.id, Number: number, Step: queue.Vouch, Proof: own})
	switch {
	case err != nil:
		return err
	case vouched.Status == queue.Applied && !m.exists: // a queue that the group has served may have newer messages
		return p.drop(ctx, m.id, max(m.decided(), m.have.Number))
	case m.have.Partial:
		err = p.confirmLater(ctx, m)
	default:
		err = p.confirm(ctx, m)
	}
	if err != nil {
		return err
	}
	if p.isAnotherQueue(m.id) {
		p.report(m.id, "queue_id_reused", fmt.Sprintf("queue group %d has an earlier queue with the same ID, and keeps its messages", p.r.group),
			"the definition of the earlier queue")
		return p.confirmLater(ctx, m)
	}
	if own.Hold = 0; m.have.Passed(vouched.Count) {
		own.Hold = vouched.Count
	}
	yielded, err := p.commit(ctx, m.home, queue.Relocate{Queue: m.id, Number: number, Step: queue.Yield, Proof: own})
	switch {
	case err != nil:
		return err
	case yielded.Status == queue.Applied:
		return p.takeBack(ctx, m, number)
	case m.movingTo == p.r.group:
		return p.cancel(ctx, m)
	}
	return p.forward(ctx, m)
}

// leaveUnproven trusts the numbers, because a cluster below level 7 has nothing else.
func (p moveRepair) leaveUnproven(ctx context.Context, m moveState) error {
	if (m.exists && m.have.Number >= m.number) || (m.have.Phase == queue.OnHold && m.have.Number > m.number) {
		if err := p.confirm(ctx, m); err != nil {
			return err
		}
		return p.claim(ctx, m.id, m.have.Number+1) // the group has the queue from a move that the definitions lack
	}
	return p.drop(ctx, m.id, max(m.decided(), m.have.Number))
}

// isAnotherQueue reports whether the definitions have issued a queue's ID again, as restored ones did below level 7.
func (p moveRepair) isAnotherQueue(id queue.ID) (yes bool) {
	want, _ := currentSettings(p.r.meta, id)
	renamed := false
	p.r.meta.View(func(t *topology.Topology) {
		q := t.QueueByID(id)
		renamed = q != nil && q.Move().Recovered
	})
	p.r.log.Locked(func(s *queue.State) {
		for _, q := range []*queue.Queue{s.Queue(id), s.Queue(queue.CopyID(id))} {
			if q != nil && q.Settings().Name != "" {
				yes = q.Settings().VHost != want.Settings.VHost || (q.Settings().Name != want.Settings.Name && !renamed)
			}
		}
	})
	return yes
}

// takeBack makes this group the home of a queue, after the former home has yielded.
func (p moveRepair) takeBack(ctx context.Context, m moveState, number uint64) error {
	loss := "the changes to the queue that no queue group has kept"
	if m.have.Partial {
		loss = "the messages that a move had not copied yet, unless another queue group still has them and forwards them"
	}
	p.report(m.id, "queue_taken_back",
		fmt.Sprintf("the definitions name queue group %d, which lacks the queue; group %d has it, and serves it again", m.home, p.r.group), loss)
	if err := p.r.arrive(ctx, m.id, number); err != nil {
		return err
	}
	return p.claim(ctx, m.id, number)
}

// forward moves this group's messages of a queue to its home, as an operator would, and then drops the empty queue.
func (p moveRepair) forward(ctx context.Context, m moveState) error {
	settings, defined := currentSettings(p.r.meta, m.id)
	if !defined {
		return errMoveChanged
	}
	p.report(m.id, "queue_in_two_groups",
		fmt.Sprintf("queue groups %d and %d both have the queue; group %[1]d serves it, and group %[2]d forwards its messages there", m.home, p.r.group),
		"the order of those messages; some may be delivered twice")
	if !m.exists { // no edge uses the queue here, so it need not wait for them
		arrive := queue.Relocate{Queue: m.id, Number: m.have.Number, Step: queue.Arrive}
		serve := queue.Relocate{Queue: m.id, Number: m.have.Number, Step: queue.Serve}
		if _, err := p.commit(ctx, p.r.group, arrive, serve, settings.Command()); err != nil {
			return err
		}
	}
	for {
		if m = p.r.moveState(m.id); !m.exists || m.home == 0 || m.home == p.r.group {
			return nil
		}
		move, waiting := leader.Operation{To: &leader.Destination{Queue: settings.Settings.Name}}, false
		p.r.log.Locked(func(s *queue.State) {
			if q := s.Queue(m.id); q != nil {
				for _, it := range q.List(nil, 0, leader.MaxOperated) {
					move.Numbers = append(move.Numbers, it.Seq)
				}
				waiting = q.Scheduled()+q.PendingDeadLetters() > 0
			}
		})
		if len(move.Numbers) == 0 && !waiting {
			return p.drop(ctx, m.id, max(m.decided(), m.have.Number+1))
		}
		moved, err := p.r.engine.Operate(ctx, m.id, move)
		switch {
		case err != nil:
			return err
		case moved.Done > 0:
		case moved.Failed > 0:
			return fmt.Errorf("forward the messages of queue %d: %s", m.id, moved.Cause)
		case !wait.Sleep(ctx, forwardPause):
			return ctx.Err()
		}
	}
}

// forget drops a queue whose ID the definitions will issue again, as they do below level 7.
func (p moveRepair) forget(ctx context.Context, m moveState) error {
	if err := p.confirm(ctx, m); err != nil {
		return err
	}
	return p.r.engine.Forget(ctx, m.id)
}

func (p moveRepair) drop(ctx context.Context, id queue.ID, number uint64) error {
	return p.r.engine.Relocate(ctx, queue.Relocate{Queue: id, Number: number, Step: queue.Leave}, queue.Revise{})
}

// claim makes the definitions name this group, with a number that they have not issued yet.
func (p moveRepair) claim(ctx context.Context, id queue.ID, number uint64) error {
	r, err := p.r.meta.Apply(ctx, topology.EndMove{ID: id, Number: number, Group: p.r.group})
	if err == nil && (r.Queue == nil || r.Queue.Group != p.r.group || r.Queue.Move().Number != number || r.Queue.Move().Active) {
		return errMoveChanged
	}
	return err
}

func (p moveRepair) cancel(ctx context.Context, m moveState) error {
	const failure = "a restore or a forced recovery has interrupted the move; try again"
	_, err := p.r.meta.Apply(ctx, topology.EndMove{ID: m.id, Number: m.number, Group: m.home, Failure: failure})
	return err
}

// commit returns the result of the first command.
func (p moveRepair) commit(ctx context.Context, group uint64, commands ...queue.Command) (queue.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	results, err := p.propose(ctx, group, queue.EncodeCommands(commands...))
	if err != nil {
		return queue.Result{}, err
	}
	if len(results) != len(commands) {
		return queue.Result{}, fmt.Errorf("queue group %d has returned %d results for %d commands", group, len(results), len(commands))
	}
	return results[0], nil
}

func (p moveRepair) report(id queue.ID, cause, what, loss string) {
	c, _ := currentSettings(p.r.meta, id)
	p.reverts.Note(revert.Event{Cause: cause, VHost: c.Settings.VHost, Queue: c.Settings.Name, What: what, Loss: loss})
}
