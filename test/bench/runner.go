//go:build linux

package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/warrenmq/warren/test/internal/wait"
)

// runner takes the samples of one run.
type runner struct {
	report   *Report
	dir      string
	progress io.Writer
	total    int // number of scheduled samples
	repeater repeater
	failures []error // of samples
}

// RunTable measures the workloads on the report's brokers. It prints each sample to progress, adds it to the report, and saves the report
// in dir. After a failed sample, RunTable continues on a new cluster and includes the failure in the returned error.
func RunTable(ctx context.Context, progress io.Writer, report *Report, workloads []Workload, dir string) (err error) {
	stages := report.schedule(workloads)
	r := &runner{report: report, dir: dir, progress: progress, total: countSamples(stages)}
	r.repeater.elapsed = func() time.Duration { return time.Since(report.Date) }
	for i := 0; i < len(stages) && err == nil; i++ {
		err = r.runStage(ctx, stages[i])
	}
	repeated, disturbed := report.disturbances()
	fmt.Fprintf(progress, "Took %d of %d samples: %d were repeated, %d stayed disturbed, and %d failed.\n",
		len(report.Samples), r.total, repeated, disturbed, len(r.failures))
	return errors.Join(append(r.failures, err)...)
}

func (r *runner) runStage(ctx context.Context, s stage) (err error) {
	p, err := openPool(s.setup, r.progress)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.close()) }()
	for _, b := range s.brokers(r.report.Brokers) {
		if err := p.start(ctx, b); err != nil {
			return err
		}
	}
	for _, g := range s.groups {
		if err := r.runGroup(ctx, p, g); err != nil {
			return err
		}
	}
	return nil
}

func (r *runner) runGroup(ctx context.Context, p *pool, g group) error {
	w := g.workload
	if w.Kind == Idle {
		if g.round == 1 { // let the clusters finish starting
			if err := wait.Sleep(ctx, w.Measure); err != nil {
				return err
			}
		}
		return r.take(ctx, p, g, func() ([]Result, error) { return measureIdleTogether(ctx, p, g) })
	}
	if w.Kind == ScaleOut && g.round == 1 {
		if err := wait.Sleep(ctx, scaleOutDelay); err != nil {
			return err
		}
	}
	for _, b := range g.brokers {
		if r.report.hasFailed(b.ID, w.key()) {
			continue // the run has failed already, and another timeout would only delay it
		}
		err := r.take(ctx, p, group{w, g.round, []Broker{b}}, func() ([]Result, error) {
			result, err := p.of(b).sample(ctx, b.ID, w)
			return []Result{result}, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// measureIdleTogether reads all clusters of a group in one window.
func measureIdleTogether(ctx context.Context, p *pool, g group) ([]Result, error) {
	results := make([]Result, len(g.brokers))
	return results, wait.Parallel(len(results), func(i int) error {
		return p.of(g.brokers[i]).(*session).measureIdle(ctx, g.workload.Measure, &results[i])
	})
}

// try starts the group's clusters if a failure has stopped them, and calls measure() until the host leaves it undisturbed.
func (r *runner) try(ctx context.Context, p *pool, g group, measure func() ([]Result, error)) ([]Result, error) {
	for _, b := range g.brokers {
		if err := p.start(ctx, b); err != nil {
			return nil, fmt.Errorf("%w: %w", errPoolBroken, err)
		}
	}
	repeats := maxRepeats
	if g.workload.needsNewCluster() || g.workload.Kind == Stream { // one stream sample would use up the budget
		repeats = 0
	}
	return r.repeater.take(repeats, func() (attempt, error) { return p.attempt(ctx, g.brokers, measure) })
}

// take records the results of measure(), which returns one for each broker of the group. An interrupted sample is not recorded. take
// returns an error only if the run cannot continue.
func (r *runner) take(ctx context.Context, p *pool, g group, measure func() ([]Result, error)) error {
	w, began := g.workload, time.Now()
	fatal := func(err error) bool { return ctx.Err() != nil || errors.Is(err, errPoolBroken) }
	results, err := r.try(ctx, p, g, measure)
	if b := g.brokers[0]; err != nil && !fatal(err) && len(g.brokers) == 1 && r.report.allowRetry(b.ID) {
		fmt.Fprintf(r.progress, "%s failed on %s, and is tried again on a new cluster: %v\n", w.label(), b.Title, err)
		if err := p.stop(b); err != nil {
			return err
		}
		results, err = r.try(ctx, p, g, measure)
	}
	if fatal(err) {
		return cmp.Or(context.Cause(ctx), err)
	}
	var stopErr error
	for i, b := range g.brokers {
		var result Result
		if err == nil {
			result = results[i]
		} else {
			result.Error, stopErr = err.Error(), errors.Join(stopErr, p.stop(b))
			r.failures = append(r.failures, fmt.Errorf("%s, workload %s (%s), round %d: %w", b.Title, w.Name, w.Setup, g.round, err))
		}
		result.Broker, result.Workload, result.Setup, result.Clients, result.Round = b.ID, w.Name, w.Setup, w.Clients, g.round
		r.report.Samples = append(r.report.Samples, result)
		label := fmt.Sprintf("%3d/%d  round %d  %-26s %-11s", len(r.report.Samples), r.total, g.round, w.label(), b.ID)
		printSample(r.progress, label, result, time.Since(began))
	}
	r.report.Elapsed = r.repeater.elapsed()
	_, saveErr := r.report.Save(r.dir)
	return errors.Join(stopErr, saveErr)
}
