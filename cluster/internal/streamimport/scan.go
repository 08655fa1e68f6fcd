package streamimport

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/manifest"
)

// epochSeqs is the number of sequence numbers in a recovery epoch. A forced recovery and an import skip about that many.
const epochSeqs = 1 << 44

// Stream is the result of a scan.
type Stream struct {
	Report manifest.Report

	store  objectstore.Store
	entry  manifest.Entry
	pieces []piece // ascending
	last   uint64  // the highest sequence number that the stream is known to have used
}

// piece is an intact range of an object.
type piece struct {
	*object
	first, last uint64
}

// Scan reads and verifies all objects of a stream. It fails only if the store does or the history is ambiguous, so that a second
// attempt can get the same result. progress is called with the bytes that have been read, and their total.
func (b Bucket) Scan(ctx context.Context, e manifest.Entry, progress func(done, all int64)) (*Stream, error) {
	listed, err := b.objects(ctx, &e)
	if err != nil {
		return nil, err
	}
	s := &Stream{store: b.Store, entry: e, last: e.Last}
	if err := s.rank(ctx, listed, b.SkipUnreadable); err != nil {
		return nil, err
	}
	objects, superseded, err := disjoint(listed)
	if err != nil {
		return nil, err
	}
	s.Report = manifest.Report{Objects: len(objects), Gaps: []manifest.Gap{}, Jumps: []manifest.Jump{}, Superseded: append([]string{}, superseded...)}
	var done, all int64
	for _, o := range listed {
		s.last = max(s.last, o.Last)
	}
	counted := 0 // the objects that the manifest knows; newer ones must not make up for a missing one
	for _, o := range objects {
		if all += o.size; o.First <= e.Last {
			counted++
		}
	}
	next := e.First
	for _, o := range objects {
		jump := o.First > next && o.First-next >= epochSeqs/2
		if jump {
			s.Report.Jumps = append(s.Report.Jumps, manifest.Jump{FirstOffset: next - 1, LastOffset: o.First - 2})
		}
		if !jump || counted < e.Objects {
			s.addGap(next, o.First-1, nil, nil)
		}
		if err := s.scanOrSkip(ctx, o, max(next, o.First), b.SkipUnreadable); err != nil {
			return nil, err
		}
		next, done = o.Last+1, done+o.size
		progress(done, all)
	}
	s.addGap(next, e.Last, nil, nil)
	return s, nil
}

// scanOrSkip skips all of an unreadable object. Its transfer may break at another byte each time, and the next scan must have the same result.
func (s *Stream) scanOrSkip(ctx context.Context, o *object, next uint64, skip bool) error {
	report, pieces := s.Report, s.pieces
	err := s.scanObject(ctx, o, next)
	switch {
	case err == nil:
		return nil
	case objectstore.CauseOf(err) == "" || !s.storeWorks(ctx):
		return fmt.Errorf("read %s: %w", o.key(), err)
	case !skip:
		return fmt.Errorf("%w: %w", manifest.ErrUnreadable, err)
	}
	gap := manifest.Gap{FirstOffset: next - 1, LastOffset: o.Last - 1, Cause: manifest.Unreadable, Object: o.key(), Detail: err.Error()}
	report.Gaps = append(report.Gaps, gap)
	s.Report, s.pieces = report, pieces
	return nil
}

func (s *Stream) storeWorks(ctx context.Context) bool {
	_, _, err := objectstore.Read(ctx, s.store, s.entry.Key(), manifest.MaxBytes)
	return err == nil
}

// scanObject skips the rest of each block that is corrupt.
func (s *Stream) scanObject(ctx context.Context, o *object, next uint64) error {
	r, err := openObject(ctx, s.store, o)
	if errors.Is(err, streamfile.ErrCorrupt) {
		s.addGap(next, o.Last, o, err)
		return nil
	} else if objectstore.CauseOf(err) == objectstore.NotFound { // deleted since the listing
		s.addGap(next, o.Last, nil, nil)
		return nil
	} else if err != nil {
		return err
	}
	defer r.close()
	for next <= o.Last {
		first := next
		next, err = r.each(next, o.Last, s.count)
		if next > first {
			s.pieces = append(s.pieces, piece{o, first, next - 1})
		}
		if !errors.Is(err, streamfile.ErrCorrupt) {
			return err
		}
		if next <= o.Last {
			end := r.index.BlockEnd(next)
			s.addGap(next, end, o, err)
			next = end + 1
		}
	}
	return nil
}

func (s *Stream) count(m *backup.Message) error {
	r, n := &s.Report, uint64(m.Ordinals())
	if r.Messages == 0 {
		r.FirstOffset = m.Seq - 1
	}
	if r.Messages == 0 || m.Enqueued.Before(r.Oldest) {
		r.Oldest = m.Enqueued
	}
	r.Messages, r.BodyBytes, r.LastOffset = r.Messages+n, r.BodyBytes+uint64(len(m.Body)), m.Seq+n-2
	return nil
}

// addGap records a range of sequence numbers, unless it is empty. The range is missing if corrupt is nil.
func (s *Stream) addGap(first, last uint64, corrupt *object, cause error) {
	if first > last {
		return
	}
	gap := manifest.Gap{FirstOffset: first - 1, LastOffset: last - 1, Cause: manifest.Missing}
	if corrupt != nil {
		gap.Cause, gap.Object = manifest.Corrupt, corrupt.key()
		gap.Detail = strings.TrimPrefix(cause.Error(), streamfile.ErrCorrupt.Error()+": ")
	}
	gaps := s.Report.Gaps
	if n := len(gaps); n > 0 && gaps[n-1].Object == gap.Object && gaps[n-1].LastOffset+1 == gap.FirstOffset {
		gaps[n-1].LastOffset = gap.LastOffset
		return
	}
	s.Report.Gaps = append(gaps, gap)
}
