package edge

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	pb "github.com/warrenmq/warren/proto"
)

const (
	// restoreFlights and restoreBytes limit the number and total size of unconfirmed batches while one queue is being restored.
	restoreFlights = 32
	restoreBytes   = 8 << 20
	// restoreTimeout limits the wait for one restore batch to be confirmed.
	restoreTimeout = time.Minute
)

// RestoreStatus asks a queue's leader for the queue's restore status. It needs cluster level 3.
func (e *Edge) RestoreStatus(ctx context.Context, id queue.ID) (leader.RestoreStatus, error) {
	r, err := e.call(ctx, id, &pb.CallRequest{Call: &pb.CallRequest_RestoreStatus{RestoreStatus: true}})
	s := r.GetRestoreStatus()
	return leader.RestoreStatus{
		Backup: s.GetBackup(), Loaded: s.GetLoaded(), Complete: s.GetComplete(), Numbered: s.GetNumbered(), Stored: s.GetStored(), NextSeq: s.GetNextSeq(),
		Copied: s.GetCopied(), DroppedOffsets: s.GetDroppedOffsets(),
	}, err
}

func restoreStatus(ctx context.Context, engine *leader.Engine, id queue.ID) (*pb.CallReply, error) {
	s, err := engine.RestoreStatus(ctx, id)
	return &pb.CallReply{RestoreStatus: &pb.RestoreStatus{
		Backup: s.Backup, Loaded: s.Loaded, Complete: s.Complete, Numbered: s.Numbered, Stored: s.Stored, NextSeq: s.NextSeq,
		Copied: s.Copied, DroppedOffsets: s.DroppedOffsets,
	}}, err
}

// Restore applies batches from a queue.RestoreBuilder in order, until next() returns io.EOF. It keeps several batches in flight and resends
// them after a leader change. The queue itself detects duplicate batches, so no publishing session is needed. If next() fails, the earlier
// batches are still applied.
func (e *Edge) Restore(ctx context.Context, id queue.ID, next func() ([]byte, error)) error {
	r := restorer{e: e, next: next, progressed: time.Now()}
	for tries := 0; ; tries++ {
		t, ok := e.target(id)
		if !ok {
			return leader.ErrNoQueue
		}
		before := r.confirmed
		retry, err := r.attempt(ctx, t)
		if r.confirmed > before {
			tries = 0
		}
		switch {
		case !retry:
			return err
		case time.Since(r.progressed) >= restoreTimeout:
			return fmt.Errorf("%w: no progress for %v: %w", leader.ErrUnavailable, restoreTimeout, err)
		case !pause(ctx, tries):
			return context.Cause(ctx)
		}
	}
}

// restorer is the state of one call of Restore.
type restorer struct {
	e    *Edge
	next func() ([]byte, error)

	ended      error     // error returned by next(), including io.EOF
	flights    []*flight // unconfirmed, in order
	bytes      int       // total size of flights
	confirmed  uint64    // number of batches
	progressed time.Time // when a batch was last read or confirmed
}

var errLinkBroken = errors.New("lost the connection to the queue's leader")

// attempt sends batches to the current leader. The retry result is true if another attempt may succeed.
func (r *restorer) attempt(ctx context.Context, t Target) (retry bool, err error) {
	responses := make(chan queue.Result, restoreFlights) // a link responds at most once to each batch, in order
	link, err := r.e.connect(ctx, t, func(link *publishLink, a queue.Result, seq uint64, err error) {
		a.Seq = seq
		if err != nil {
			a.Status = 0
		}
		select {
		case responses <- a:
		default:
			link.fail()
		}
	})
	if err != nil {
		return true, err
	}
	defer link.fail()
	defer r.e.onLeaderChange(ctx, t, link.node, link.fail)()
	timeout := time.AfterFunc(restoreTimeout, link.fail)
	defer timeout.Stop()
	for sent := 0; ; {
		switch {
		case sent < len(r.flights):
			if err := link.send(r.flights[sent]); err != nil {
				return true, err
			}
			sent++
		case r.ended == nil && len(r.flights) < restoreFlights && r.bytes < restoreBytes:
			timeout.Stop() // r.read may block on input or a resource alarm, which must not count toward the leader's timeout
			r.read()
			timeout.Reset(restoreTimeout)
		case len(r.flights) == 0 && r.ended == io.EOF:
			return false, nil
		case len(r.flights) == 0:
			return false, r.ended
		default:
			select {
			case a := <-responses:
				if retry, err := r.handle(a); err != nil {
					return retry, err
				}
				sent--
				timeout.Reset(restoreTimeout)
			case <-link.broken:
				return true, errLinkBroken
			case <-ctx.Done():
				return false, context.Cause(ctx)
			}
		}
	}
}

func (r *restorer) read() {
	var batch []byte
	if batch, r.ended = r.next(); r.ended == nil {
		r.flights = append(r.flights, &flight{seq: r.confirmed + uint64(len(r.flights)) + 1, batch: batch})
		r.bytes += len(batch)
	}
	r.progressed = time.Now()
}

// handle processes the leader's response to the oldest unconfirmed batch. a.Status is 0 if the outcome is unknown.
func (r *restorer) handle(a queue.Result) (retry bool, err error) {
	if a.Seq != r.flights[0].seq {
		return true, errLinkBroken
	}
	switch a.Status {
	case queue.Applied, queue.Repeated:
		r.bytes -= len(r.flights[0].batch)
		r.flights = slices.Delete(r.flights, 0, 1)
		r.confirmed, r.progressed = r.confirmed+1, time.Now()
		return false, nil
	case queue.NoQueue: // retry: the group may not have created the queue yet, or has sealed it for a deletion that may fail
		return true, leader.ErrNoQueue
	case queue.Stale:
		return false, leader.ErrRestoreRefused
	case queue.Gap:
		return false, leader.ErrRestoreGap
	}
	return true, errLinkBroken
}
