package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xmaps"
)

// trimAtOnce is the approximate number of IDs that one log entry removes from deduplication windows.
const trimAtOnce = 8 * queue.TrimLimit

// trimWindows frees deduplication state that publishing never cleans up: the expired IDs of idle queues, and all IDs of exchanges that no
// longer deduplicate. It also limits the windows while they take too much memory. It costs nothing in a group without deduplication windows.
func (r *reconciler) trimWindows(ctx context.Context) error {
	var ids, limit, applied uint64
	r.log.Locked(func(s *queue.State) {
		if !s.FreezeState().Frozen {
			ids, limit, applied = s.Totals().HeldIDs, queue.WindowLimit(s), s.Level()
		}
	})
	if ids == 0 && limit == 0 {
		return nil
	}
	if r.windowLimit != nil && applied >= level.Seventh {
		if wanted := r.windowLimit(r.group, limit); wanted != limit {
			if _, err := r.proposeTrims(ctx, []queue.Command{queue.LimitWindows{IDs: wanted}}); err != nil {
				return err
			}
		}
	}
	obsolete, err := r.obsoleteWindows(ctx)
	if err == nil {
		_, err = r.proposeTrims(ctx, obsolete)
	}
	for more := err == nil; more; {
		more, err = r.proposeTrims(ctx, r.expiredWindows())
	}
	return err
}

func (r *reconciler) expiredWindows() (trims []queue.Command) {
	now, ids := r.clock.Now(), uint64(0)
	r.log.Locked(func(s *queue.State) {
		limit := queue.WindowLimit(s)
		if limit == 0 {
			r.shortened = nil
		}
		s.Each(func(q *queue.Queue) {
			if limit > 0 && queue.WindowIDs(q) >= limit && !r.shortened[q.ID()] {
				xmaps.Put(&r.shortened, q.ID(), true)
				r.logger.Warn("deduplication window shortened, because the IDs of a node or queue group exceeded their limit",
					"vhost", q.Settings().VHost, "queue", q.Settings().Name, "ids", queue.WindowIDs(q), "limit", limit)
			}
			if ids < trimAtOnce && (q.NeedsTrim(now) || queue.ExceedsLimit(q, limit)) {
				trims = append(trims, queue.TrimWindows{Queue: q.ID()})
				ids += min(queue.WindowIDs(q), queue.TrimLimit)
			}
		})
	})
	return trims
}

// obsoleteWindows finds deduplication windows whose exchange was deleted or no longer deduplicates. With stale local definitions, a new
// exchange's window would look obsolete. The result is therefore checked again after a read barrier.
func (r *reconciler) obsoleteWindows(ctx context.Context) ([]queue.Command, error) {
	var windows []queue.TrimWindows
	r.log.Locked(func(s *queue.State) {
		s.Each(func(q *queue.Queue) {
			for exchange := range q.ExchangeWindows() {
				windows = append(windows, queue.TrimWindows{Queue: q.ID(), Exchange: exchange})
			}
		})
	})
	if len(windows) == 0 || len(r.withoutExchange(windows)) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	if err := r.meta.Current(ctx); err != nil {
		return nil, fmt.Errorf("look up deduplicating exchanges: %w", err)
	}
	return r.withoutExchange(windows), nil
}

func (r *reconciler) withoutExchange(windows []queue.TrimWindows) (trims []queue.Command) {
	var exchanges map[uint64]bool
	r.meta.View(func(t *topology.Topology) { exchanges = t.DeduplicatingExchanges() })
	for _, w := range windows {
		if !exchanges[w.Exchange] {
			trims = append(trims, w)
		}
	}
	return trims
}

// proposeTrims appends the commands in one entry, and reports whether they removed anything.
func (r *reconciler) proposeTrims(ctx context.Context, trims []queue.Command) (removed bool, err error) {
	if len(trims) == 0 {
		return false, nil
	}
	type result struct {
		removed bool
		err     error
	}
	done := make(chan result, 1)
	r.log.Propose(queue.EncodeCommands(trims...), func(answers []queue.Result, err error) {
		done <- result{err == nil && slices.ContainsFunc(answers, func(a queue.Result) bool { return a.Count > 0 }), err}
	})
	select {
	case res := <-done:
		return res.removed, res.err
	case <-ctx.Done():
		return false, ctx.Err()
	}
}
