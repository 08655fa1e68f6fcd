// Package queuecopy copies the contents of queues to a standby. A Capture reads one group's part of a round on the primary, and a writer
// commits the pieces to the standby's groups. Package queue defines the pieces and their effect.
//
// A Capture takes the group's state lock, and the memory budget's lock under it.
package queuecopy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/lineage"
)

const (
	// queuesPerLock is the number of queues to copy before releasing the state lock. Holding that lock blocks Apply.
	queuesPerLock = 1024
	// maxReadingBytes is the most memory that Additions needs for prefetched messages and read buffers, apart from one large message.
	maxReadingBytes = 16 << 20
)

var (
	errClosed   = errors.New("the capture is closed")
	errReplaced = errors.New("the replica fell behind and installed a snapshot")
)

// replica is the part of group.Group that a capture uses.
type replica interface {
	InspectChanges(since uint64, inspect func(s *queue.State, applied, since uint64)) error
	Locked(inspect func(*queue.State))
}

// hold is the part of group.Capture that keeps messages readable.
type hold interface {
	queue.RecordedBodies
	Cut() (map[queue.ID]*queue.Capture, error)
	Release()
}

// Capture implements round.Capture on a replica. The caller must pass a read barrier before Start and before Cut.
type Capture struct {
	group     replica
	state     *queue.State
	hold      hold
	recording *queue.Recording
	started   round.GroupStatus
	memory    *budget.Account
	bytes     uint64 // the size of the additions
	closed    atomic.Bool
}

// Start begins a capture of the queues that change after the log index since, or of all queues if that is 0. The caller must close it.
func Start(g *group.Group, since uint64, memory *budget.Budget) (*Capture, error) {
	return start(g, g.StartCapture(nil), since, memory)
}

func start(g replica, h hold, since uint64, memory *budget.Budget) (*Capture, error) {
	c := &Capture{group: g, hold: h, memory: memory.Account(budget.Reading, "")}
	err := g.InspectChanges(since, func(s *queue.State, applied, since uint64) {
		c.state, c.recording, c.started = s, s.Record(since), statusOf(s, applied)
	})
	for more := true; more && err == nil; {
		err = c.locked(func() error {
			more = c.recording.Copy(queuesPerLock)
			return nil
		})
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Status returns a replica's state, with the positions of the queues that have changed after the log index since, or of all if that is 0.
func Status(g *group.Group, since uint64) (status round.GroupStatus) {
	if since == IncomingCopies {
		g.Locked(func(s *queue.State) { status.Positions = incomingPositions(s) })
		return status
	}
	_ = g.InspectChanges(since, func(s *queue.State, applied, since uint64) { // a halted replica fails the caller's read barrier
		status = statusOf(s, applied)
		for q := range s.ChangedAfter(since) {
			status.Positions = append(status.Positions, round.QueuePosition{Queue: q.ID(), Position: s.PositionOf(q)})
		}
	})
	return status
}

func statusOf(s *queue.State, applied uint64) round.GroupStatus {
	retained := s.Retained().Ledger()
	tiered, offloaded := s.TieredBytes()
	return round.GroupStatus{
		FreezeState: s.FreezeState(), Index: applied, Level: s.Level(), Prepared: s.PreparedCount(),
		Bytes: s.StoredBytes(), LostQueues: s.LostQueues(), HasRetained: retained.Stored > 0, LostRetained: retained.Lost,
		Tiered: tiered, Offloaded: offloaded,
	}
}

// locked runs a step of the recording under the state's lock, unless the recording may have missed an entry.
func (c *Capture) locked(step func() error) (err error) {
	halted := c.group.InspectChanges(0, func(s *queue.State, _, _ uint64) {
		switch {
		case c.closed.Load():
			err = errClosed
		case s != c.state:
			err = errReplaced
		default:
			err = step()
			c.memory.Set(int64(c.recording.Memory()))
		}
	})
	return errors.Join(err, halted)
}

// Started implements round.Capture.
func (c *Capture) Started() round.GroupStatus { return c.started }

// Cut implements round.Capture. It does not wait.
func (c *Capture) Cut(_ context.Context, copied lineage.Point) (cut round.Cut, err error) {
	err = c.locked(func() (err error) {
		cut.Last, cut.OtherHistory = c.state.Lineage().Last(), !c.state.Lineage().Contains(copied)
		cut.Changed, cut.DeadLettering, err = c.recording.Cut()
		cut.PassedOn = slices.DeleteFunc(slices.Clone(cut.Changed), func(id queue.ID) bool { return !c.recording.PassedOn(id) })
		return err
	})
	if err == nil {
		_, err = c.hold.Cut() // later entries need no protection
	}
	return cut, err
}

// Select implements round.Capture.
func (c *Capture) Select(_ context.Context, queues []round.QueuePosition) (round.Backlog, error) {
	for _, q := range queues {
		bytes, err := c.recording.Select(q.Queue, q.Position)
		switch {
		case errors.Is(err, queue.ErrInTransit):
			return round.Backlog{}, fmt.Errorf("%w: %w", leader.ErrUnavailable, err)
		case errors.Is(err, queue.ErrCopyAhead):
			return round.Backlog{}, fmt.Errorf("%w: %w", round.ErrDiverged, err)
		case err != nil:
			return round.Backlog{}, fmt.Errorf("%w: %w", round.ErrMalformed, err)
		}
		c.bytes += bytes
	}
	shared := min(c.recording.ShareMessages(), c.bytes)
	c.bytes -= shared
	return round.Backlog{Bytes: c.bytes, Shared: shared, Tiered: c.recording.TieredBytes()}, nil
}

// Additions implements round.Capture.
func (c *Capture) Additions(share uint64, emit round.Emit) (unfinished int, err error) {
	reading := int64(min(2*c.bytes, maxReadingBytes))
	c.memory.Charge(reading) // without waiting, because the hold keeps disk space from being freed
	defer c.memory.Release(reading)
	if unfinished, err = c.recording.AdditionsUpTo(share, bodies{c}, c.unlessClosed(emit)); unfinished == 0 {
		c.hold.Release()
	}
	if errors.Is(err, queue.ErrCopyAhead) {
		err = fmt.Errorf("%w: %w", round.ErrDiverged, err)
	}
	return unfinished, err
}

// Removals implements round.Capture.
func (c *Capture) Removals(early round.Early, emit round.Emit) error {
	if early == round.NotEarly {
		return c.recording.Removals(c.unlessClosed(emit))
	}
	return c.recording.EarlyRemovals(early == round.EarlyRetention, c.unlessClosed(emit))
}

func (c *Capture) unlessClosed(emit round.Emit) round.Emit {
	return func(id queue.ID, piece []byte) error {
		if c.closed.Load() {
			return errClosed
		}
		return emit(id, piece)
	}
}

// Close releases the log and the memory. It may be called more than once and from any goroutine, and makes a running Additions fail.
func (c *Capture) Close() {
	if c.closed.Swap(true) {
		return
	}
	c.group.Locked(func(*queue.State) { c.recording.End() })
	c.hold.Release()
	c.memory.Close()
}

// bodies reads a capture's messages. It distrusts a read that ends after Close, because the data was no longer protected.
type bodies struct{ c *Capture }

func (b bodies) Payload(index uint64) ([]byte, error) {
	payload, err := b.c.hold.Payload(index)
	if b.c.closed.Load() {
		return nil, errClosed
	}
	return payload, err
}

func (b bodies) ReadSegment(s queue.Segment, from uint64, into *queue.StreamBuffer, maxBytes int) error {
	err := b.c.hold.ReadSegment(s, from, into, maxBytes)
	if b.c.closed.Load() {
		return errClosed
	}
	return err
}
