package queuecopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
)

// WriterConfig has the dependencies of a writer.
type WriterConfig struct {
	Epoch uint64 // see pair.State.Epoch
	Shift int64  // see pair.State.Shift
	// Propose commits a batch once; see round.Groups. It is called concurrently for different groups.
	Propose func(ctx context.Context, group uint64, batch []byte) ([]queue.Result, error)
	Memory  *budget.Budget
	// Readdress returns a message's extensions with shift added to the queue IDs in them. It must not modify its argument. It is not
	// called if Shift is 0.
	Readdress func(e queue.Extensions, shift int64) queue.Extensions
}

// pieceOverhead estimates the memory of a piece's command.
const pieceOverhead = 256

var errEpoch = errors.New("the group is not frozen in this follower's epoch")

// writer keeps one batch per group in flight while it builds the next. More batches in flight could overtake each other.
type writer struct {
	cfg    WriterConfig
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	memory *budget.Account
	groups map[uint64]*groupWriter
	err    error // the first error; the builders cannot be used after it
}

type groupWriter struct {
	id       uint64
	builder  queue.MirrorBuilder
	targets  []round.Target // one for each command in the builder
	held     int64          // their memory
	inFlight chan error     // nil unless a batch awaits its result
}

// NewWriter returns a writer, which is not safe for concurrent use. The caller must close it.
func NewWriter(cfg WriterConfig) round.Writer {
	w := &writer{cfg: cfg, memory: cfg.Memory.Account(budget.Publishing, ""), groups: make(map[uint64]*groupWriter)}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	return w
}

func (w *writer) Write(ctx context.Context, to round.Target, piece []byte) error {
	return w.write(ctx, []round.Target{to}, len(piece), func(b *queue.MirrorBuilder) error { return b.Add(to.Queue, piece) })
}

// WriteShared stores the piece's messages once in each group that has any of the targets.
func (w *writer) WriteShared(ctx context.Context, to []round.Target, piece []byte) error {
	written := make(map[uint64]bool)
	for _, first := range to {
		if written[first.Group] {
			continue
		}
		written[first.Group] = true
		var here []round.Target
		ids := make([]queue.ID, len(to))
		for i, target := range to {
			if target.Group == first.Group {
				here, ids[i] = append(here, target), target.Queue
			}
		}
		if err := w.write(ctx, here, len(piece), func(b *queue.MirrorBuilder) error { return b.AddShared(ids, piece) }); err != nil {
			return err
		}
	}
	return nil
}

// write adds a piece of the given size for some queues of one group.
func (w *writer) write(ctx context.Context, to []round.Target, size int, add func(*queue.MirrorBuilder) error) error {
	need := 2*int64(size) + pieceOverhead*int64(len(to)) // in the builder, and in the sealed batch
	if w.err == nil {
		w.err = w.acquire(ctx, need)
	}
	if w.err != nil {
		return w.err
	}
	g := w.group(to[0].Group)
	g.targets, g.held = append(g.targets, to...), g.held+need
	g.builder.History = to[0].History
	if err := add(&g.builder); err != nil {
		w.err = fmt.Errorf("%w: queue %q: %w", round.ErrMalformed, to[0].Name, err)
	} else if g.builder.Full() {
		w.err = w.send(ctx, g)
	}
	return w.err
}

func (w *writer) acquire(ctx context.Context, bytes int64) error {
	if w.memory.TryAcquire(bytes) {
		return nil
	}
	if err := w.flush(ctx); err != nil { // waiting while holding memory could deadlock
		return err
	}
	return w.memory.Acquire(ctx, bytes)
}

func (w *writer) group(id uint64) *groupWriter {
	g := w.groups[id]
	if g == nil {
		g = &groupWriter{id: id}
		if w.cfg.Shift != 0 {
			g.builder.Readdress = func(e queue.Extensions) queue.Extensions { return w.cfg.Readdress(e, w.cfg.Shift) }
		}
		w.groups[id] = g
	}
	return g
}

// send proposes the group's batch, after the previous one is committed.
func (w *writer) send(ctx context.Context, g *groupWriter) error {
	if err := g.await(ctx); err != nil || len(g.targets) == 0 {
		return err
	}
	batch, targets, held, done := g.builder.Seal(w.cfg.Epoch), g.targets, g.held, make(chan error, 1)
	g.builder = queue.MirrorBuilder{Readdress: g.builder.Readdress} // drop its buffers, which the budget no longer covers
	g.targets, g.held, g.inFlight = nil, 0, done
	go func() {
		results, err := w.cfg.Propose(w.ctx, g.id, batch)
		w.memory.Release(held)
		if err == nil {
			err = check(results, targets)
		}
		if err != nil {
			err = fmt.Errorf("write to queue group %d: %w", g.id, err)
		}
		done <- err
	}()
	return nil
}

func (g *groupWriter) await(ctx context.Context) error {
	if g.inFlight == nil {
		return nil
	}
	select {
	case err := <-g.inFlight:
		g.inFlight = nil
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// check returns the first failure in a batch's results. A later one may be its consequence.
func check(results []queue.Result, targets []round.Target) error {
	switch {
	case len(results) != 1+len(targets):
		return fmt.Errorf("%d results for %d commands", len(results), 1+len(targets))
	case results[0].Status != queue.Applied:
		return errEpoch
	}
	for i, to := range targets {
		switch status := results[1+i].Status; status {
		case queue.Applied:
		case queue.Stale:
			return fmt.Errorf("%w: queue %q lacks messages that the primary still has", round.ErrDiverged, to.Name)
		case queue.Gap:
			return fmt.Errorf("queue %q is not at the position that was reported to the primary", to.Name)
		default:
			return fmt.Errorf("queue %q: %v", to.Name, status)
		}
	}
	return nil
}

func (w *writer) Flush(ctx context.Context) error {
	if w.err == nil {
		w.err = w.flush(ctx)
	}
	return w.err
}

func (w *writer) flush(ctx context.Context) (err error) {
	for _, g := range w.groups {
		if err := w.send(ctx, g); err != nil {
			return err
		}
	}
	for _, g := range w.groups {
		err = cmp.Or(err, g.await(ctx))
	}
	return err
}

// Close abandons the proposals in flight, which may still commit.
func (w *writer) Close() {
	w.cancel()
	for _, g := range w.groups {
		if g.inFlight != nil {
			<-g.inFlight
		}
	}
	w.groups, w.err = nil, cmp.Or(w.err, errors.New("the writer is closed"))
	w.memory.Close()
}
