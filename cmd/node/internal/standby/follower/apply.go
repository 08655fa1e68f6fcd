package follower

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// flushPeriod limits how long the pieces of a group with few changes wait for a full batch during a long round.
const flushPeriod = time.Second

// apply applies the frames after the header. The reader guarantees their order by kind, and each kind is committed before the next one
// begins. A promotion at any point therefore finds every addition that a removal depends on, unless the round has early removals.
func (c *copier) apply(ctx context.Context, h round.Header) (complete bool, err error) {
	for last, flushed := round.KindHeader, time.Now(); ; {
		f, err := c.in.Next(ctx, round.KindRemoval)
		if err != nil || f.Kind != last || time.Since(flushed) >= flushPeriod {
			err, flushed = cmp.Or(c.wrote(c.writer.Flush(ctx)), err), time.Now()
		}
		if err != nil {
			return false, err
		}
		if f.Kind == round.KindEnd {
			if complete, err = c.readEnd(f); err == nil && h.Early == round.EarlyAll {
				err = c.wrote(c.definitions.applyPostponed(ctx))
			}
			if !complete || h.Early != round.NotEarly {
				return false, err
			}
		}
		if f.Kind >= round.KindRemoval && last < round.KindRemoval && h.Early == round.NotEarly {
			if err := c.beginRemovals(ctx, h); c.wrote(err) != nil {
				return false, err
			}
		}
		if last = f.Kind; complete {
			return true, nil
		}
		if err := c.applyFrame(ctx, h, f); c.wrote(err) != nil {
			return false, err
		}
	}
}

// beginRemovals runs once the primary has sent everything but the removals.
func (c *copier) beginRemovals(ctx context.Context, h round.Header) error {
	if h.Definitions != c.definitions.imported {
		return fmt.Errorf("%w: the round lacks the changed definitions", round.ErrMalformed)
	}
	for i, part := range c.parts {
		if h.Partial && round.NeedsAllQueues(c.cfg.Parts[i]) {
			continue
		}
		if err := part.Finish(ctx); err != nil {
			return err
		}
	}
	if h.Partial { // a deleted queue or route may hold or need a message whose next queue is not copied
		if err := c.queues.refresh(ctx); err != nil {
			return err
		}
		return c.noteBehind(&c.progress, &h) // again, for the routes and dead letters that the round has added
	}
	return c.definitions.applyPostponed(ctx)
}

func (c *copier) applyFrame(ctx context.Context, h round.Header, f round.Frame) error {
	switch {
	case f.Kind == round.KindDefinitions:
		if err := c.importDefinitions(ctx, h, f.Data); err != nil {
			return err
		}
		return c.queues.create(ctx)
	case f.Kind == round.KindPart && f.Key < uint64(len(c.parts)):
		return c.parts[f.Key].Apply(ctx, f.Data)
	case f.Kind == round.KindRemoval && c.withholds(&h, f.Key):
		return nil
	case f.Kind == round.KindAddition, f.Kind == round.KindRemoval:
		return c.writePiece(ctx, f)
	}
	return fmt.Errorf("%w: unexpected frame of kind %d with key %d", round.ErrMalformed, f.Kind, f.Key)
}

func (c *copier) writePiece(ctx context.Context, f round.Frame) (err error) {
	sources := queue.SharedPieceQueues(f.Data)
	if sources == nil {
		target, err := c.queues.target(f.Key, c.history)
		if err != nil {
			return err
		}
		return c.writer.Write(ctx, target, f.Data)
	}
	targets := make([]round.Target, len(sources))
	for i, id := range sources {
		if targets[i], err = c.queues.target(uint64(id), c.history); err != nil {
			return err
		}
	}
	return c.writer.WriteShared(ctx, targets, f.Data)
}

func (c *copier) importDefinitions(ctx context.Context, h round.Header, data []byte) error {
	// Before the first recovery point there is no promise to keep, so queues that the primary lacks go at once and free their space.
	c.definitions.pair.Progress.GivenUp = c.progress.GivenUp
	err := c.definitions.update(ctx, h.Definitions, data, !c.progress.Copied())
	if !errors.Is(err, round.ErrRisky) {
		return err
	}
	c.cfg.Logger.Warn("giving up the recovery point until this round is complete", "recovery_point", c.progress.Point, "reason", round.ErrRisky)
	if next := c.progress; c.cfg.Level() >= level.Sixth {
		next.GivenUp = true
		if err := c.store(ctx, next); err != nil {
			return err
		}
	}
	c.definitions.pair.Progress.GivenUp = true
	return c.definitions.update(ctx, h.Definitions, data, false)
}

func (c *copier) readEnd(f round.Frame) (complete bool, err error) {
	var end round.End
	if err := f.JSON(round.KindEnd, &end); err != nil {
		return false, err
	}
	c.ended = true
	switch {
	case end.Diverged && len(c.progress.History) > 0 && c.wasRecovered():
		// The primary has all of its history. A group that lost all replicas has started empty, and so does not know of its loss.
		return false, stopError{ownLoss{fmt.Errorf("the standby was recovered by force: %s", end.Error)}}
	case end.Diverged:
		c.notePrimaryRevert()
		return false, stopError{errors.New(end.Error)}
	case end.Error != "":
		return false, fmt.Errorf("the primary could not complete a round: %s", end.Error)
	}
	return end.Complete, nil
}

// wasRecovered reports whether a queue group of the standby has ever been recovered by force.
func (c *copier) wasRecovered() bool {
	for _, epoch := range c.cfg.RecoveryEpochs() {
		if epoch > 0 {
			return true
		}
	}
	return false
}

// definitionCopy remembers which definitions the standby has.
type definitionCopy struct {
	store round.Definitions
	pair  pair.State

	imported  string // their digest
	revision  uint64 // the local revision after the import
	unremoved []byte // the definitions, while some of their changes are postponed
}

// digest returns the digest to ask with. It is empty after a local change, which a new import then corrects.
func (d *definitionCopy) digest() string {
	if d.store.Revision() != d.revision {
		return ""
	}
	return d.imported
}

func (d *definitionCopy) update(ctx context.Context, digest string, data []byte, remove bool) error {
	kept, err := d.store.Import(ctx, d.pair, data, remove)
	if err != nil {
		return fmt.Errorf("copy the definitions: %w", err)
	}
	d.imported, d.revision, d.unremoved = digest, d.store.Revision(), nil
	if kept {
		d.unremoved = slices.Clone(data)
	}
	return nil
}

// applyPostponed makes the definitions equal to the primary's. It follows the additions, because until then a message may need its old
// route. It precedes the removals, because after them a message may need its new route.
func (d *definitionCopy) applyPostponed(ctx context.Context) error {
	if d.unremoved == nil {
		return nil
	}
	return d.update(ctx, d.imported, d.unremoved, true)
}
