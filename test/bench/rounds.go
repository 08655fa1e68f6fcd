//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
)

// Plan selects the samples of a run.
type Plan struct {
	Brokers   []Broker
	Setups    []Setup
	Workloads []Workload
}

// turn is a series of samples of one broker.
type turn struct {
	broker    Broker
	setup     Setup
	round     int
	workloads []Workload
}

// turns returns the samples of the plan that the report lacks. Workloads marked Once follow the last round.
func (p Plan) turns(report *Report) (turns []turn) {
	add := func(round int, workloads ...Workload) {
		for _, setup := range p.Setups {
			for _, b := range order(p.Brokers, round, report.Rounds) {
				t := turn{broker: b, setup: setup, round: round + 1}
				if t.workloads = report.missing(t, workloads); len(t.workloads) > 0 {
					turns = append(turns, t)
				}
			}
		}
	}
	for round := range report.Rounds {
		add(round, slices.DeleteFunc(slices.Clone(p.Workloads), func(w Workload) bool { return w.Once })...)
	}
	for _, w := range p.Workloads {
		if w.Once {
			add(0, w)
		}
	}
	return turns
}

// Missing returns the number of samples of the plan that the report lacks.
func (p Plan) Missing(report *Report) (samples int) {
	for _, t := range p.turns(report) {
		samples += len(t.workloads)
	}
	return samples
}

// RunTable takes the samples of the plan that the report lacks. It prints each sample to progress, adds it to the report, and saves the
// report in dir. After a failed sample, RunTable continues on a new cluster and includes the failure in the returned error.
func RunTable(ctx context.Context, progress io.Writer, report *Report, plan Plan, dir string) error {
	var failures []error
	var saveErr error
	record := func(r Result) error {
		report.Samples = append(report.Samples, r)
		_, saveErr = report.Save(dir)
		return saveErr
	}
	for _, t := range plan.turns(report) {
		for len(t.workloads) > 0 {
			samples, err := t.run(ctx, progress, record)
			if failures = append(failures, err); ctx.Err() != nil || saveErr != nil {
				return errors.Join(append(failures, ctx.Err())...)
			}
			if len(samples) == 0 { // the cluster did not start
				fmt.Fprintln(progress, err)
				break
			}
			t.workloads = t.workloads[len(samples):]
		}
	}
	return errors.Join(failures...)
}

// order returns the order in which to measure the brokers in a round. It rotates them, so that no broker always runs first or last.
func order(brokers []Broker, round, rounds int) []Broker {
	step := (len(brokers) + rounds - 1) / rounds
	first := round * step % len(brokers)
	return slices.Concat(brokers[first:], brokers[:first])
}

// run starts a cluster and measures workloads until one fails or leaves its queues behind. An interrupted sample is not recorded.
func (t turn) run(ctx context.Context, progress io.Writer, record func(Result) error) (samples []Result, err error) {
	start := time.Now()
	s, err := startSession(ctx, t.broker, t.setup)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	fmt.Fprintf(progress, "round %d: %s (%s) started in %.1f s\n", t.round, t.broker.Title, t.setup, time.Since(start).Seconds())
	for _, w := range t.workloads {
		start = time.Now()
		r, err := s.measure(ctx, w)
		if ctx.Err() != nil {
			return samples, context.Cause(ctx)
		}
		r.Broker, r.Workload, r.Setup, r.Clients, r.Round = t.broker.ID, w.Name, t.setup, w.Clients, t.round
		if err != nil {
			r.Error = err.Error()
			err = fmt.Errorf("%s, workload %s (%s), round %d: %w", t.broker.Title, w.Name, part{t.setup, w.Clients}, t.round, err)
		}
		printSample(progress, w.Name, r, time.Since(start))
		samples = append(samples, r)
		if err := errors.Join(err, record(r)); err != nil || w.LeavesQueues {
			return samples, err
		}
	}
	return samples, nil
}

func printSample(out io.Writer, label string, r Result, took time.Duration) {
	var delayed string
	if n := float64(r.Count); r.Setup == Cloud && n > 0 {
		delayed = fmt.Sprintf("  %.2f syncs (+%.2f ms) and %.1f packets (+%.2f ms) each",
			float64(r.Syncs.Count)/n, millis(r.Syncs.Mean()), float64(r.Packets.Count)/n, millis(r.Packets.Mean()))
	}
	if r.Clients > 0 {
		label = fmt.Sprintf("%-22s x%-2d", label, r.Clients)
	}
	fmt.Fprintf(out, "  %-10s %4.1f s  ", label, took.Seconds())
	switch {
	case r.Error != "":
		fmt.Fprintf(out, "failed: %s\n", r.Error)
	case r.KBPerConnection != 0:
		fmt.Fprintf(out, "%d connections in %.1f s, each with %.0f µs of CPU time, %.1f KB at first and %.1f KB when idle\n",
			r.Count, r.Seconds, r.CPU, r.KBPerNewConnection, r.KBPerConnection)
	case slices.ContainsFunc(StreamWorkloads(), func(w Workload) bool { return w.Name == r.Workload }):
		fmt.Fprintf(out, "%9.0f/s  CPU %7.3f µs (clients %6.3f) %5.0f MB\n", r.PerSec, r.CPU, r.ClientCPU, r.megabytes())
	case r.Clients > 0:
		fmt.Fprintf(out, "%7.0f/s  CPU %7.1f µs (clients %6.1f)%s\n", r.PerSec, r.CPU, r.ClientCPU, delayed)
	case r.Count == 0:
		fmt.Fprintf(out, "%.2f%% of a core, %.0f MB\n", r.IdlePercent, r.megabytes())
	default:
		fmt.Fprintf(out, "%7.0f/s %7.0f delivered/s  CPU %7.1f µs (clients %5.1f)  p50 %7.2f ms  p99 %7.2f ms %5.0f MB%s\n",
			r.PerSec, r.DeliveredPerSec, r.CPU, r.ClientCPU, millis(r.P50), millis(r.P99), r.megabytes(), delayed)
	}
	if r.Baseline != nil {
		fmt.Fprintf(out, "  %-10s %6s  %7.0f/s %20s CPU %7.1f µs %31s p99 %7.2f ms\n", "  baseline", "", r.Baseline.PerSec, "", r.Baseline.CPU, "", millis(r.Baseline.P99))
	}
}
