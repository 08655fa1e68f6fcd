// Package leftovers finishes the replacements of queues and exchanges that a forced promotion has interrupted.
//
// It stores no progress. Every step can be repeated and follows from the definitions and the queues, so a new meta leader continues
// where its predecessor stopped.
package leftovers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// firstDelay lets the thawed queues dead-letter their expired messages along the old routes. It doubles up to maxDelay.
	firstDelay = 2 * time.Second
	maxDelay   = 30 * time.Second
	// stepTimeout limits the work on one object in one pass.
	stepTimeout = time.Minute
)

// Definitions is the part of cluster.Definitions that a Finisher uses.
type Definitions interface {
	core.Definitions
	Counts(ctx context.Context, id queue.ID) (leader.Counts, error)
	Delete(ctx context.Context, q topology.Queue, ifUnused, ifEmpty bool, connection string) (uint64, error)
}

// Queues is the part of edge.Edge that a Finisher uses.
type Queues interface {
	Browse(ctx context.Context, id queue.ID, b leader.Browse, filter string) (leader.BrowsePage, error)
	Operate(ctx context.Context, id queue.ID, o leader.Operation) (leader.Operated, error)
	Seal(ctx context.Context, id queue.ID, ifUnused, ifEmpty bool) (uint64, error)
}

// Finisher runs on every node, and acts on the meta leader. All fields are required.
type Finisher struct {
	Definitions Definitions
	Queues      Queues
	// Watch registers a function that is called when the state of the pair changes.
	Watch func(func())
	// Needed reports whether the cluster is not frozen and has leftovers. It must be cheap if there are none.
	Needed func() bool
	// Acts reports whether this node leads the meta group of an open cluster.
	Acts func() bool
	// Promoted reports whether a queue existed at the latest forced promotion.
	Promoted func(ctx context.Context, q *topology.Queue) (bool, error)
	Logger   *slog.Logger
}

// Run returns when ctx ends.
func (f *Finisher) Run(ctx context.Context) error {
	changed := make(chan struct{}, 1)
	f.Watch(func() { wait.Signal(changed) })
	for {
		var reasons map[string]string
		for delay := firstDelay; f.Needed() && wait.Sleep(ctx, delay); {
			if f.Acts() {
				reasons, delay = f.pass(ctx, reasons), min(2*delay, maxDelay)
			}
		}
		if !wait.On(ctx, changed) {
			return nil
		}
	}
}

// pass tries each leftover once. It returns why some remain, and logs the reasons that differ from the earlier ones.
func (f *Finisher) pass(ctx context.Context, earlier map[string]string) (reasons map[string]string) {
	var list []topology.Leftover
	f.Definitions.View(func(t *topology.Topology) { list = t.Leftovers() })
	reasons = make(map[string]string)
	for _, l := range list {
		object, err := l.String(), f.finish(ctx, l)
		if err == nil {
			f.Logger.Info("leftover of a promotion resolved", "object", object)
		} else if reasons[object] = err.Error(); reasons[object] != earlier[object] && ctx.Err() == nil {
			f.Logger.Warn("leftover of a promotion remains; will retry", "object", object, "reason", err)
		}
	}
	return reasons
}

func (f *Finisher) finish(ctx context.Context, l topology.Leftover) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if err := f.Definitions.Current(ctx); err != nil {
		return err
	}
	if l.Queue == nil {
		return f.finishExchange(ctx, l)
	}
	if l.Successor != nil {
		if err := f.moveBindings(ctx, l.Queue, l.Successor); err != nil {
			return err
		}
		if l.Obstacle == "" {
			if err := f.moveMessages(ctx, l); err != nil {
				return err
			}
		}
	}
	counts, err := f.Definitions.Counts(ctx, l.Queue.ID)
	if err != nil {
		return err
	}
	if counts.Unacked > 0 { // if-empty ignores these
		return errors.New("a client has unacknowledged messages of the queue")
	}
	if counts.Ready > 0 { // a client could get the last one before the deletion, which would then succeed
		return errors.New("the queue still has messages")
	}
	_, err = f.Definitions.Delete(ctx, *l.Queue, true, true, "")
	return err
}

// moveBindings binds the successor first, so that no message is unroutable in between.
func (f *Finisher) moveBindings(ctx context.Context, from, to *topology.Queue) error {
	var bindings []*topology.Binding
	f.Definitions.View(func(t *topology.Topology) { bindings = t.BindingsTo(from.VHost, from.Name, false) })
	for _, b := range bindings {
		moved := *b
		moved.Destination, moved.Serial = to.Name, 0
		for _, c := range []topology.Command{topology.Bind{Binding: moved}, topology.Unbind{Binding: *b}} {
			if _, err := f.Definitions.Apply(ctx, c); err != nil {
				return fmt.Errorf("move a binding: %w", err)
			}
		}
	}
	return nil
}

// moveMessages moves the ready messages. Scheduled ones follow when they are due, and pending dead letters leave by themselves.
func (f *Finisher) moveMessages(ctx context.Context, l topology.Leftover) error {
	for after := uint64(0); ; {
		page, err := f.Queues.Browse(ctx, l.Queue.ID, leader.Browse{After: after, Limit: leader.MaxOperated}, "")
		if err != nil {
			return fmt.Errorf("list the messages: %w", err)
		}
		move := leader.Operation{To: &leader.Destination{Queue: l.Successor.Name}}
		for i := range page.Messages {
			move.Numbers = append(move.Numbers, page.Messages[i].Number)
		}
		if len(move.Numbers) > 0 {
			if !f.unchanged(l) {
				return errors.New("its successor has changed")
			}
			done, err := f.Queues.Operate(ctx, l.Queue.ID, move)
			if err == nil && done.Failed > 0 {
				err = errors.New(done.Cause)
			}
			if err != nil {
				return fmt.Errorf("move the messages: %w", err)
			}
		}
		if after = page.Next; after == 0 {
			return nil
		}
	}
}

// unchanged reports whether a leftover still has the same successor and obstacle. An operator can add a length limit at any time.
func (f *Finisher) unchanged(l topology.Leftover) (same bool) {
	f.Definitions.View(func(t *topology.Topology) { same = t.LeftoverQueue(l.Queue.ID) == l })
	return same
}

func (f *Finisher) finishExchange(ctx context.Context, l topology.Leftover) (err error) {
	if l.Obstacle != "" {
		return errors.New(l.Obstacle)
	}
	x := l.Exchange
	var hidden *topology.Queue
	f.Definitions.View(func(t *topology.Topology) {
		hidden, err = t.QueueByID(x.DelayQueue|x.HistoryQueue), t.RequireLevel(level.Sixth, "renaming an exchange")
	})
	if hidden == nil || err != nil {
		return err
	}
	// The temporary names are not reserved, and a client must not be able to replace an exchange by declaring one.
	if promoted, err := f.Promoted(ctx, hidden); err != nil {
		return err
	} else if !promoted {
		return errors.New("it is not from the latest forced promotion")
	}
	var c topology.Command = topology.FinishExchange{VHost: x.VHost, Name: x.Name}
	if l.Replaced {
		c = topology.DeleteExchange{VHost: x.VHost, Name: x.Name}
		_, err = f.Queues.Seal(ctx, hidden.ID, false, true)
	} else {
		err = f.checkOldExchangeUnused(ctx, x)
	}
	if err == nil {
		_, err = f.Definitions.Apply(ctx, c)
	}
	return err
}

// checkOldExchangeUnused returns an error if a message may need the routes of the exchange that a pending one replaces.
func (f *Finisher) checkOldExchangeUnused(ctx context.Context, pending *topology.Exchange) error {
	var delays queue.ID
	var sources []queue.ID
	f.Definitions.View(func(t *topology.Topology) {
		name, _ := topology.OriginalName(pending.Name)
		if old := t.Exchange(pending.VHost, name); old != nil && old.DelayQueue != 0 {
			delays, sources = old.DelayQueue, append(sources, old.DelayQueue)
		}
		for _, q := range t.Queues(pending.VHost) {
			if t.Settings(q).DeadLetters {
				sources = append(sources, q.ID)
			}
		}
	})
	for _, id := range sources {
		if counts, err := f.Definitions.Counts(ctx, id); err != nil {
			return err
		} else if counts.DeadLetters > 0 || (id == delays && counts.Ready > 0) {
			return errors.New("delayed or dead-lettered messages may need the old exchange")
		}
	}
	return nil
}
