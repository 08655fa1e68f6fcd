package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/wire"
)

var errSilentStream = errors.New("the source does not deliver its newest messages, which may be compressed; " +
	"publish an uncompressed message to it and migrate again")

// countStream sets j.source.messages to the number of stream messages not yet copied.
func (v *mover) countStream(ctx context.Context, j *job) (err error) {
	if j.overStreamProtocol {
		if err := (copier{v.Migration, j}).count(ctx); err != nil || (j.source.messages == 0 && !j.trackingLeft) {
			return err
		}
		return v.beginCopy(ctx, j)
	}
	if errors.Is(j.cause, errSilentStream) {
		return errSilentStream // an earlier count already timed out on this stream, so do not wait again
	}
	j.streamLength = j.source.messages
	j.lastOffset, err = lastOffset(ctx, v.from, j.name, j.streamLength > 0)
	if amqpclient.HasCode(err, wire.InternalError) && v.readsTwice(j) {
		j.lastOffset, err = v.lastOffset10(ctx, j)
	}
	switch noReplica := amqpclient.HasCode(err, wire.PreconditionFailed); {
	case noReplica && j.CopiedLength != nil && *j.CopiedLength == j.streamLength: // this source node has no replica of the stream, but an earlier run copied all of it through another node
		j.lastOffset = j.NextOffset - 1
	case noReplica:
		return fmt.Errorf("this node of the source cannot read it; migrate again with --from set to a node that has a replica: %w", err)
	case errors.Is(err, errSilentStream):
		return errSilentStream
	case err != nil:
		return fmt.Errorf("cannot find the end of the stream: %w", err)
	case j.lastOffset+1 < j.NextOffset:
		return errors.New("it ends before the offset that was already copied, so it may have been declared again; copy it with --queues and a new --state file")
	}
	stored := cmp.Or(j.streamLength, math.MaxInt64) // upper bound for the count, because retention may have removed old offsets
	j.source.messages = min(j.lastOffset+1-j.NextOffset, stored)
	return nil
}

// copyStream copies a stream over the stream protocol.
func (v *mover) copyStream(ctx context.Context, j *job) error {
	if err := v.setBaseline(ctx, j); err != nil {
		return err
	}
	return copier{v.Migration, j}.copy(ctx)
}

// streamProgress tracks the stream offsets of one pass. It never advances past an unconfirmed message.
type streamProgress struct {
	progress  record
	confirmed map[uint64]bool // tags confirmed out of order, ahead of an unconfirmed tag

	mu       sync.Mutex // needed because send() runs on the receiving goroutine
	inFlight []streamDelivery
}

type streamDelivery struct {
	tag    uint64
	offset int64
}

func (s *streamProgress) send(tag uint64, offset int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight = append(s.inFlight, streamDelivery{tag, offset})
}

func (s *streamProgress) confirm(tags []uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, tag := range tags {
		s.confirmed[tag] = true
	}
	for ; len(s.inFlight) > 0 && s.confirmed[s.inFlight[0].tag]; s.inFlight = s.inFlight[1:] {
		delete(s.confirmed, s.inFlight[0].tag)
		s.progress.advance(s.inFlight[0].offset)
	}
}

// advance records that the stream message at offset was copied. Calls must have increasing offsets.
func (r *record) advance(offset int64) {
	if r.NextOffset > 0 { // ignore a gap before the first message, because retention can cause such a gap
		r.Skipped += offset - r.NextOffset
	}
	r.NextOffset = offset + 1
	r.Moved++
}

// gaps returns the number of stream offsets that the source did not deliver. j.Skipped counts only gaps between copied messages, so gaps
// also uses the stream's length to detect offsets missing at the start or the end.
func (j *job) gaps() int64 {
	if j.overStreamProtocol { // the source delivers every offset that it has, but its length includes tracking data
		return j.Skipped
	}
	return max(j.Skipped, j.streamLength-j.Moved-j.source.messages)
}
