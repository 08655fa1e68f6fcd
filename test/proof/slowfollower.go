package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

const (
	slowBody    = 1 << 10
	slowMinutes = 5
	slowCatchUp = 2 * time.Minute
)

// stops holds the durations of a follower's suspensions and the throughput required during them.
type stops struct {
	long  time.Duration // duration of the first suspension
	short time.Duration // duration of each later suspension and of each baseline measurement
	more  int
	chunk int     // messages per batch
	share float64 // minimum fraction of the baseline throughput
}

// slowFollower suspends a follower with SIGSTOP: once for minutes, and then several times briefly. Throughput must stay close to the
// baseline, and the follower must catch up under load. The baseline is measured between the suspensions, so that changes in the machine's
// speed affect both rates alike.
func slowFollower(ctx context.Context, r *run) error {
	plan := stops{long: slowMinutes * time.Minute, short: 20 * time.Second, more: 5, chunk: 20_000, share: 0.9}
	switch {
	case r.times > 0:
		plan.long = time.Duration(r.times) * time.Minute
	case r.short: // require only 40% of the baseline throughput, because the machine may be busy
		plan = stops{long: 6 * time.Second, short: 3 * time.Second, chunk: 2_000, share: 0.4}
	}
	return withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) error {
		p := &pump{queue: "steady", size: slowBody, window: 500}
		if err := declare(ctx, w.Nodes[0], p.queue); err != nil {
			return err
		}
		leads, err := w.QueueLeader(ctx, p.queue)
		if err != nil {
			return err
		}
		others := slices.DeleteFunc(slices.Clone(w.Nodes), func(n *cluster.Node) bool { return n == leads })
		f := &slowFollowerRun{pump: p, from: leads, to: others[0], stopped: others[1], w: w, plan: plan}
		return f.check(ctx, r)
	})
}

// slowFollowerRun is the state of the slowfollower proof.
type slowFollowerRun struct {
	*pump
	from, to, stopped *cluster.Node
	w                 *cluster.Warren
	plan              stops
}

// passed is a throughput sample.
type passed struct {
	messages int
	took     time.Duration
}

func (p passed) rate() float64 { return float64(p.messages) / p.took.Seconds() }

func (f *slowFollowerRun) check(ctx context.Context, r *run) error {
	var all, without, long passed
	if err := f.run(ctx, f.plan.short, &passed{}); err != nil { // warm-up
		return err
	}
	if err := f.run(ctx, f.plan.short, &all); err != nil {
		return err
	}
	for i := range 1 + f.plan.more {
		d := f.plan.short
		if i == 0 {
			d = f.plan.long
		}
		caughtUp, err := f.stop(ctx, d, &without)
		if err != nil {
			return err
		}
		if i == 0 {
			long = without
		}
		r.printf("%s was stopped for %.0f s and had caught up %.1f s after its return, under load", f.stopped.Name, d.Seconds(), caughtUp.Seconds())
		if err := f.run(ctx, f.plan.short, &all); err != nil {
			return err
		}
	}
	share := min(without.rate(), long.rate()) / all.rate()
	r.printf("%.0f msg/s with all nodes, %.0f with a stopped follower, %.0f in the long stop: %.0f %% (at least %.0f %%)",
		all.rate(), without.rate(), long.rate(), 100*share, 100*f.plan.share)
	if share < f.plan.share {
		return fmt.Errorf("a stopped follower costs %.0f %% of the throughput", 100-100*share)
	}
	return nil
}

// run publishes and consumes for d, and adds the result to sum.
func (f *slowFollowerRun) run(ctx context.Context, d time.Duration, sum *passed) error {
	begin := time.Now()
	for time.Since(begin) < d {
		if err := through(ctx, f.from, f.to, f.pump, f.plan.chunk); err != nil {
			return err
		}
		sum.messages += f.plan.chunk
	}
	sum.took += time.Since(begin)
	return nil
}

// stop suspends the follower for d. It returns the time that the follower then needs to catch up under load.
func (f *slowFollowerRun) stop(ctx context.Context, d time.Duration, sum *passed) (caughtUp time.Duration, err error) {
	if err := f.stopped.Pause(); err != nil {
		return 0, err
	}
	if err := f.run(ctx, d, sum); err != nil {
		return 0, errors.Join(err, f.stopped.Resume())
	}
	goal, err := f.from.Status(ctx)
	if err := errors.Join(err, f.stopped.Resume()); err != nil {
		return 0, err
	}
	begin := time.Now()
	ctx, cancel := context.WithTimeout(ctx, slowCatchUp)
	defer cancel()
	reached := make(chan error, 1)
	go func() {
		err := f.w.Await(ctx, func(all []cluster.Status) string { return short(all, f.stopped.Name, goal) })
		caughtUp = time.Since(begin)
		reached <- err
	}()
	for {
		select {
		case err := <-reached:
			return caughtUp, err
		default:
		}
		if err := f.run(ctx, time.Millisecond, &passed{}); err != nil {
			return 0, err
		}
	}
}

// short returns "" if the named node has, in every group, reached the log position in goal. Otherwise it describes a lagging group.
func short(all []cluster.Status, name string, goal cluster.Status) string {
	applied := make(map[uint64]uint64)
	for _, s := range all {
		for _, g := range s.Groups {
			if s.Name == name {
				applied[g.ID] = g.Applied
			}
		}
	}
	for _, g := range goal.Groups {
		if applied[g.ID] < g.Applied {
			return fmt.Sprintf("%s has applied %d of %d in group %d", name, applied[g.ID], g.Applied, g.ID)
		}
	}
	return ""
}
