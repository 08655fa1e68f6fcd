package log

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/warrenmq/warren/cluster/log/internal/watchdog"
)

const (
	sealingMax = 16              // the writer blocks when this many segments are waiting to be sealed
	spaceRetry = 1 * time.Second // retry interval for creating a segment on a full disk
)

// preallocator creates the next segment before the writer needs it, and seals the segments that the writer has
// finished.
type preallocator struct {
	l     *Log
	pulse *watchdog.Pulse
	next  uint64     // number of the next segment
	spare *segment   // empty segment found by Open; the writer gets it before any new segment
	queue []*segment // segments to seal; a lack of disk space or file descriptors keeps them queued
}

// offer holds the next segment for the writer, or the error that prevented its creation.
type offer struct {
	seg *segment
	err error
}

// run creates and seals segments until ctx is canceled. Any error is fatal.
func (k *preallocator) run(ctx context.Context) error {
	retry := time.NewTicker(spaceRetry)
	defer retry.Stop()
	o, err := k.make(ctx)
	for err == nil {
		if err = k.sealAll(); err != nil {
			break
		}
		var again <-chan time.Time
		if o.err != nil || len(k.queue) > 0 || !k.l.reserve.complete.Load() {
			again = retry.C
		}
		select {
		case k.l.offers <- o:
			if o.err == nil {
				o, err = k.make(ctx)
			}
		case s := <-k.l.sealing:
			k.queue = append(k.queue, s)
		case <-k.l.drawReserve:
			if o.err != nil {
				o, err = k.makeFromReserve(ctx)
			}
		case <-k.l.reserve.changed:
		case <-again:
			if o.err != nil {
				o, err = k.make(ctx)
			} else if err = k.pulse.Each(k.l.reserve.refill); errors.Is(spaceError(err), ErrNoSpace) || NoDescriptor(err) {
				err = nil // retried at the next tick
			}
		case <-ctx.Done():
			return nil
		}
	}
	return err
}

// make creates the next segment, waiting for a file descriptor if necessary. If the disk is full, the returned offer carries that error to
// the writer. Any other error is fatal and is returned directly.
func (k *preallocator) make(ctx context.Context) (offer, error) {
	seg := k.spare
	k.spare = nil
	if seg == nil {
		err := k.l.retryOpen(ctx, func() (err error) {
			if err := k.pulse.Each(k.l.reserve.refill); err != nil {
				return err
			}
			seg, err = k.create(k.next, k.l.cfg.SegmentBytes)
			return err
		})
		if err != nil {
			if err = spaceError(err); errors.Is(err, ErrNoSpace) {
				if !k.l.stats.full.Swap(true) {
					k.l.cfg.Logger.Error("no disk space for the next log segment; free space in the data directory", "error", err)
					k.l.cfg.OnFull()
				}
				return offer{err: err}, nil
			}
			return offer{}, err
		}
		k.next++
	}
	k.l.reserve.borrowed.Store(0)
	if k.l.stats.full.Swap(false) {
		k.l.cfg.Logger.Info("disk space for the next log segment is available again")
		k.l.cfg.OnFull()
	}
	return offer{seg: seg}, nil
}

// makeFromReserve is like make, but creates a small segment, and releases as much of the reserve as that takes. The log stays full.
func (k *preallocator) makeFromReserve(ctx context.Context) (offer, error) {
	for {
		var seg *segment
		err := spaceError(k.l.retryOpen(ctx, func() (err error) {
			seg, err = k.create(k.next, k.l.reserve.size/reserveSteps)
			return err
		}))
		switch {
		case err == nil:
			k.next++
			return offer{seg: seg}, nil
		case !errors.Is(err, ErrNoSpace):
			return offer{}, err
		case !k.l.releaseReserve(0):
			return offer{err: err}, nil
		}
	}
}

// create durably creates an empty segment. The file gets its final name only when it is complete.
func (k *preallocator) create(number uint64, size int64) (*segment, error) {
	l := k.l
	var nonce [8]byte
	rand.Read(nonce[:]) // never fails
	s := newSegment(l.dir, number, binary.LittleEndian.Uint64(nonce[:]), size)
	name, f, err := k.nextFile(s.allocated)
	if err != nil {
		return nil, fmt.Errorf("create segment %d: %w", number, err)
	}
	s.size, s.recycled = s.allocated, strings.HasSuffix(name, usedSuffix)
	err = errors.Join(k.pulse.Each(
		func() error { return f.WriteV([][]byte{s.headerBlock(), padding[:]}, 0) },
		f.Sync,
	), f.Close())
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create segment %d: %w", number, err), l.fs.Remove(name))
	}
	err = k.pulse.Each(
		func() error { return l.fs.Rename(name, s.name) },
		func() error { return l.fs.SyncDir(l.dir) },
	)
	if err != nil {
		return nil, fmt.Errorf("rename new segment %d: %w", number, err)
	}
	return s, nil
}

// sealAll seals the queued segments. A segment stays queued if the disk is full or no file descriptor is available.
func (k *preallocator) sealAll() error {
	for len(k.queue) > 0 {
		err := k.seal(k.queue[0])
		if NoDescriptor(err) {
			k.l.warnNoDescriptor(err)
			return nil
		}
		if errors.Is(err, ErrNoSpace) {
			if k.l.releaseReserve(0) { // only a sealed segment can be compacted
				continue
			}
			return nil
		}
		if err != nil {
			return fmt.Errorf("seal segment %d: %w", k.queue[0].number, err)
		}
		k.queue = k.queue[1:]
		k.l.wakeCompactor()
	}
	return nil
}

// seal finishes a fully synced segment in three steps: write the footer, write the trailer and truncate the file. Each step is synced
// before the next. A trailer therefore implies a complete footer, and a truncated file implies a complete trailer.
func (k *preallocator) seal(s *segment) error {
	f, err := k.l.files.acquire(s)
	if err != nil {
		return err
	}
	defer k.l.files.release(s)
	s.mu.RLock()
	sealed := s.index.sealed()
	end := s.end
	s.mu.RUnlock()
	record, trailer := s.footer(sealed, end)
	trailerAt := end + int64(len(record))
	size := trailerAt + trailerBytes
	if size > s.size {
		if err := f.Allocate(size); err != nil {
			return spaceError(err)
		}
		s.mu.Lock()
		s.size = size
		s.mu.Unlock()
	}
	err = k.pulse.Each(
		func() error { return f.WriteV([][]byte{record}, end) },
		f.Sync,
		func() error { return f.WriteV([][]byte{trailer}, trailerAt) },
		f.Sync,
		func() error { return f.Truncate(size) },
		f.Sync,
	)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	sealed.dropOffsets()
	s.index, s.size, s.sealed, s.checked = sealed, size, true, time.Now()
	return nil
}

// sealed returns a copy of x for writing the segment's footer. The copy shares the offset lists with x.
func (x index) sealed() index {
	c := make(index, len(x))
	for id, g := range x {
		c[id] = &groupIndex{bytes: g.bytes, events: append([]event(nil), g.events...), ingested: g.ingested}
	}
	return c
}

// dropOffsets frees the in-memory offsets. Later lookups read the offsets from the footer.
func (x index) dropOffsets() {
	for _, g := range x {
		for i := range g.events {
			g.events[i].offsets, g.events[i].pairs = nil, nil
		}
		g.ingested.offsets, g.ingested.pairs = nil, nil
	}
}

// spaceError wraps the operating system's disk-full errors in ErrNoSpace.
func spaceError(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w: %w", ErrNoSpace, err)
	}
	return err
}
