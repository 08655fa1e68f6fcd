package group

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/peer"
)

var errSegmentRemoved = errors.New("the segment was removed from its stream")

// countingTransport is a Transport that reports a replica's progress to the meta group.
type countingTransport interface{ CountReceived(bytes int) }

var _ countingTransport = (*peer.Transport)(nil)

// fetch downloads a file from the given nodes. All copies have the same bytes, so it continues where any earlier attempt stopped.
func (r *segmentRepairer) fetch(ctx context.Context, m *missingSegment, sources []string) (err error) {
	first := int(m.Number % uint64(len(sources))) // spreads a rebuild over the sources
	for _, node := range slices.Concat(sources[first:], sources[:first]) {
		err = r.fetchFrom(ctx, m, node)
		if err == nil || errors.Is(err, errSegmentRemoved) {
			return nil
		}
		err = fmt.Errorf("fetch from %s: %w", node, err)
	}
	return err
}

func (r *segmentRepairer) fetchFrom(ctx context.Context, m *missingSegment, node string) (err error) {
	h := r.group.host
	if err := h.cfg.Streams.CheckSpace(int64(m.Size)); err != nil {
		return fmt.Errorf("%w: %w", errNoCopySpace, err)
	}
	d, err := r.files.Download(m.id)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	err = r.receive(ctx, node, m.id, d.Offset(), int64(m.Size)-d.Offset(), func(data []byte) error {
		if !r.isListed(&m.Segment) {
			return errSegmentRemoved
		}
		return d.Append(data)
	})
	if err != nil {
		return err
	}
	replaces := copyOf(r.files, m.id) == copyCorrupt
	err = d.Install(func(int) error { return ctx.Err() })
	if errors.Is(err, streamfile.ErrCorrupt) {
		return errors.Join(err, h.requestVerification(ctx, node, m.id)) // or the source would keep offering its corrupt copy
	}
	if err != nil {
		return err
	}
	h.segmentRepairs.repaired.Add(1)
	if replaces {
		r.group.logger.Warn("corrupt stream segment file repaired from another replica", "file", m.id.String(), "source", node)
	} else { // not a warning, because a new or late replica also gets its files this way
		r.group.logger.Info("missing stream segment file fetched from another replica", "file", m.id.String(), "source", node)
	}
	return nil
}

// receive passes a range of another node's file to "to", and counts the bytes.
func (r *segmentRepairer) receive(ctx context.Context, node string, id streamfile.ID, offset, size int64, to func([]byte) error) error {
	g := r.group
	return g.host.readSegment(ctx, node, id, offset, size, func(data []byte) error {
		g.host.segmentRepairs.fetched.Add(uint64(len(data)))
		if t, ok := g.transport.(countingTransport); ok {
			t.CountReceived(len(data))
		}
		return to(data)
	})
}
