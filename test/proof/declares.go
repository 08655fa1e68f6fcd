package main

import (
	"context"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	redeclared      = 1_000_000
	redeclaredShort = 5_000
	redeclarers     = 192    // concurrent channels; higher concurrency gives larger Raft batches
	warmUp          = 50_000 // queues that are declared before the baseline is measured
	warmUpShort     = 250
	warmBody        = 16 << 10
	warmMessages    = 4000             // messages per group; more than the group's log retains
	stablePeriod    = 15 * time.Second // long enough for a group to become idle
	stableChange    = 0.01             // memory and disk use count as stable once they drop by at most this fraction between samples
	growth          = 1.05

	// Extra growth allowed in a -short run, which skips most of the warm-up.
	shortSlackHeap  = 24 << 20 // bytes of anonymous memory
	shortSlackDisk  = 64 << 20 // bytes: two segments of the log
	shortSlackFiles = 8
)

// churnDefinitions declares and deletes many replicated queues and checks for leaks. -n is in units of 100,000 queues.
//
// The baseline is measured after a warm-up, because some structures grow once up to a limit and would look like a leak: recent log lines,
// the index of open segments, and the Go runtime's tables. Earlier measurements are only informational. Memory is measured as the RSS after
// warrenctl force_gc.
func churnDefinitions(ctx context.Context, r *run) error {
	count, warm := redeclared, warmUp
	switch {
	case r.times > 0:
		count = r.times * 100_000
	case r.short:
		count, warm = redeclaredShort, warmUpShort
	}
	options := cluster.Options{Spread: true} // the warm-up must reach every group
	return withCluster(ctx, r, options, func(w *cluster.Warren) error {
		fresh, err := collected(ctx, w)
		if err != nil {
			return err
		}
		printFootprints(r, w, "unused", fresh)
		if !r.short { // skip this warm-up step with -short, which declares too few queues to complete the warm-up anyway
			if err := use(ctx, w); err != nil {
				return err
			}
		}
		if err := redeclare(ctx, w, "warm", warm); err != nil {
			return err
		}
		before, err := awaitStable(ctx, w)
		if err != nil {
			return err
		}
		printFootprints(r, w, fmt.Sprintf("the start, at rest after %d queues", warm), before)
		for _, part := range []string{"first", "second", "third", "last"} {
			begin := time.Now()
			if err := redeclare(ctx, w, part, count/4); err != nil {
				return err
			}
			took := time.Since(begin)
			now, err := collected(ctx, w)
			if err != nil {
				return err
			}
			printFootprints(r, w, fmt.Sprintf("the %s quarter of %d queues declared and deleted in %.0f s, %.0f per second", part, count,
				took.Seconds(), float64(count/4)/took.Seconds()), now)
		}
		if !r.short { // measure under the same conditions as the baseline
			if _, err := awaitStable(ctx, w); err != nil {
				return err
			}
		}
		return unchanged(ctx, r, w, before)
	})
}

// redeclare declares and deletes count queues, through all nodes.
func redeclare(ctx context.Context, w *cluster.Warren, prefix string, count int) error {
	return wait.Parallel(redeclarers, func(i int) error {
		return withChannel(ctx, w.Nodes[i%len(w.Nodes)].AMQP, pumpHeartbeat, func(ch *amqp.Channel) (err error) {
			for n := i; n < count && err == nil; n += redeclarers {
				name := fmt.Sprintf("%s.%d", prefix, n)
				if _, err = ch.QueueDeclare(name, true, false, false, false, nil); err == nil {
					_, err = ch.QueueDelete(name, false, false, false)
				}
			}
			return err
		})
	})
}

// use warms up the cluster by sending messages through one queue in every queue group. It does not delete the queues afterward.
func use(ctx context.Context, w *cluster.Warren) error {
	s, err := w.Nodes[0].Status(ctx)
	if err != nil {
		return err
	}
	each := (len(s.Groups) + len(w.Nodes) - 1) / len(w.Nodes) // one queue per group that a node leads; a new queue joins the node's emptiest group, so every group gets one
	for i, n := range w.Nodes {
		for k := range each {
			p := &pump{queue: fmt.Sprintf("used.%d.%d", i, k), size: warmBody, window: 2 * ackEvery}
			if err := declare(ctx, n, p.queue); err != nil {
				return err
			}
			if err := through(ctx, n, w.Nodes[(i+1)%len(w.Nodes)], p, warmMessages); err != nil {
				return err
			}
		}
	}
	if s, err = w.Nodes[0].Status(ctx); err != nil {
		return err
	}
	used := make(map[uint64]bool)
	for _, q := range s.Queues {
		used[q.Group] = true
	}
	if len(used) < len(s.Groups) {
		return fmt.Errorf("only %d of %d groups were used", len(used), len(s.Groups))
	}
	return nil
}

// awaitStable waits until the nodes' memory and disk use are stable. It returns the final measurements.
func awaitStable(ctx context.Context, w *cluster.Warren) ([]footprint, error) {
	ctx, cancel := context.WithTimeout(ctx, stableLimit)
	defer cancel()
	last, err := collected(ctx, w)
	for err == nil {
		if wait.Sleep(ctx, stablePeriod) != nil {
			return nil, fmt.Errorf("the nodes did not reach a stable footprint: %w", ctx.Err())
		}
		var now []footprint
		if now, err = collected(ctx, w); err != nil {
			break
		}
		rest := true
		for i := range now {
			rest = rest && float64(last[i].anonymous-now[i].anonymous) <= stableChange*float64(last[i].anonymous) &&
				float64(last[i].disk-now[i].disk) <= stableChange*float64(last[i].disk)
		}
		if last = now; rest {
			return now, nil
		}
	}
	return nil, err
}

// collected measures the nodes after a forced garbage collection.
func collected(ctx context.Context, w *cluster.Warren) ([]footprint, error) {
	for _, n := range w.Nodes {
		if err := n.FreeMemory(ctx); err != nil {
			return nil, err
		}
	}
	return footprints(w)
}

// footprint is a node's resource use.
type footprint struct {
	rss, anonymous, disk int64 // bytes
	files                int
}

func printFootprints(r *run, w *cluster.Warren, when string, all []footprint) {
	r.printf("%s:", when)
	for i, f := range all {
		r.printf("  %s: RSS %d KiB (anonymous %d), disk %d KiB, open files %d", w.Nodes[i].Name, f.rss>>10, f.anonymous>>10, f.disk>>10, f.files)
	}
}

func footprints(w *cluster.Warren) ([]footprint, error) {
	all := make([]footprint, len(w.Nodes))
	for i, n := range w.Nodes {
		var err error
		if all[i].rss, err = n.Resident(); err != nil {
			return nil, err
		}
		if all[i].anonymous, err = n.OwnMemory(); err != nil {
			return nil, err
		}
		if all[i].disk, err = n.Disk(); err != nil {
			return nil, err
		}
		if all[i].files, err = n.OpenFiles(); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// unchanged waits until every node's resource use is back near its baseline. It polls, because compaction and freeing memory take time.
func unchanged(ctx context.Context, r *run, w *cluster.Warren, before []footprint) error {
	ctx, cancel := context.WithTimeout(ctx, stableLimit)
	defer cancel()
	holds := footprint.holds
	if r.short {
		holds = footprint.holdsUnfilled
	}
	var last []footprint
	err := wait.Poll(ctx, stablePeriod, func() error {
		now, err := collected(ctx, w)
		if err != nil {
			cancel()
			return err
		}
		last = now
		for i, n := range w.Nodes {
			if !holds(before[i], now[i]) {
				return fmt.Errorf("%s has grown by more than %.0f %%", n.Name, 100*(growth-1))
			}
		}
		return nil
	})
	for i := range last {
		r.printf("%s: %s", w.Nodes[i].Name, before[i].changes(last[i]))
	}
	return err
}

// holds reports whether the growth from f to now is within the limits. It checks anonymous memory as well as the RSS, because the RSS alone
// can hide heap growth if the kernel has evicted pages of the executable.
func (f footprint) holds(now footprint) bool {
	return float64(max(now.rss, f.rss+now.anonymous-f.anonymous)) <= growth*float64(f.rss) &&
		float64(now.disk) <= growth*float64(f.disk) &&
		float64(now.files) <= growth*float64(f.files)
}

// holdsUnfilled reports whether the growth from f to now is within the looser limits of a -short run, which skips most of the warm-up.
func (f footprint) holdsUnfilled(now footprint) bool {
	return float64(now.anonymous) <= growth*float64(f.anonymous)+shortSlackHeap &&
		float64(now.disk) <= growth*float64(f.disk)+shortSlackDisk &&
		now.files <= f.files+shortSlackFiles
}

// changes formats the change of each measurement.
func (f footprint) changes(now footprint) string {
	change := func(from, to int64, unit string) string {
		return fmt.Sprintf("%d -> %d%s (%+.1f %%)", from, to, unit, 100*float64(to-from)/float64(from))
	}
	size := func(from, to int64) string { return change(from>>10, to>>10, " KiB") }
	return fmt.Sprintf("RSS %s, of it anonymous %s; disk %s; open files %s", size(f.rss, now.rss), size(f.anonymous, now.anonymous),
		size(f.disk, now.disk), change(int64(f.files), int64(now.files), ""))
}
