package queuemove

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// A copy checks the disks before it exceeds uncheckedBytes, and then after every checkBytes.
	uncheckedBytes = 1 << 20
	checkBytes     = 16 << 20
	// measureDelay is how long a write may take to show in a node's free disk space.
	measureDelay = 2 * time.Second
	// reportEvery is the least time between two reports of the progress. It also limits the wait for a report and for a measurement.
	reportEvery = time.Second
)

// reservation keeps a copy within the free disk space of the target group's nodes. The meta group records what each move has yet to write
// (topology.ReportMove), and a move leaves that much for each older one. If two moves have counted the same space, the newer one fails.
type reservation struct {
	admin  *Admin
	queue  *topology.Queue // with the move
	logger *slog.Logger

	size     uint64 // the estimated size of the queue
	lacking  uint64 // what the copy has yet to write
	complete bool   // a round was complete, so size says nothing about what is lacking
	written  uint64
	checked  uint64 // written, at the latest check
	measured uint64 // the part of written that the nodes' measurements include
	reported time.Time
}

// reserve measures the queue with its headers, and records its size unless it is small.
func (r *reservation) reserve(ctx context.Context) {
	r.size, _ = r.admin.Space.QueueBytes(ctx, r.queue.ID) // without a response, the first round supplies the size of the bodies
	if r.lacking = r.size; r.size <= uncheckedBytes {
		r.reported = time.Now()
	}
	r.report(ctx)
}

// beginRound takes the sizes of the queue and of what the copy lacks, both without the properties of the messages.
func (r *reservation) beginRound(size, lacking uint64) {
	if r.size, r.lacking = max(r.size, size), lacking; !r.complete {
		r.lacking = max(lacking, r.size-min(r.size, r.written))
	}
}

// spend is called before the copy writes the given bytes. It fails if a node lacks the space for the rest of the copy.
func (r *reservation) spend(ctx context.Context, bytes uint64) error {
	r.lacking = max(r.lacking, bytes)
	if next := r.written + bytes; next > uncheckedBytes && (r.checked == 0 || next-r.checked > checkBytes) {
		r.report(ctx)
		err := r.check(ctx)
		if err != nil && wait.Sleep(ctx, measureDelay) { // the latest writes, also those of other moves, may have been counted twice
			if size, ok := r.admin.Space.QueueBytes(ctx, r.queue.ID); ok { // consumers may have shortened the queue
				r.size, r.lacking = size, max(bytes, min(r.lacking, size))
			}
			r.measured = r.written
			err = r.check(ctx)
		}
		if err != nil {
			return cmp.Or(ctx.Err(), error(permanent{err}))
		}
		r.checked = next
	}
	r.written, r.lacking = r.written+bytes, r.lacking-bytes
	return nil
}

// check leaves out a node that does not respond, because a move must survive the failure of a minority.
func (r *reservation) check(ctx context.Context) error {
	a, own := r.admin, r.queue.Move()
	p := &proposal{queue: r.queue, nodes: a.Meta.Nodes(), groups: a.Meta.Groups()}
	p.to, _ = p.group(own.To)
	a.Meta.View(func(t *topology.Topology) {
		p.moving = slices.DeleteFunc(t.MovingQueues(), func(q *topology.Queue) bool {
			return cmp.Or(cmp.Compare(q.Move().Number, own.Number), cmp.Compare(q.ID, r.queue.ID)) >= 0
		})
	})
	ctx, cancel := context.WithTimeout(ctx, reportEvery)
	defer cancel()
	return p.checkSpare(r.lacking+r.written-r.measured, a.Space.SpareBytes(ctx))
}

func (r *reservation) report(ctx context.Context) {
	if time.Since(r.reported) < reportEvery {
		return
	}
	r.reported = time.Now()
	ctx, cancel := context.WithTimeout(ctx, reportEvery)
	defer cancel()
	total := max(r.size, r.lacking)
	_, err := r.admin.Meta.Apply(ctx, topology.ReportMove{ID: r.queue.ID, Number: r.queue.Move().Number, Copied: total - r.lacking, Total: total})
	if err != nil {
		r.logger.Debug("cannot report the progress of a move", "error", err)
	}
}
