package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
)

// RunTable measures every workload on every broker once per round. It adds each sample to the report and prints it to progress. After a
// failed sample, RunTable continues and includes the failure in the returned error. Workloads marked Once are measured after the last
// round.
func RunTable(ctx context.Context, progress io.Writer, report *Report, workloads []Workload) error {
	repeated := slices.DeleteFunc(slices.Clone(workloads), func(w Workload) bool { return w.Once })
	failures := []error{runRounds(ctx, progress, report, repeated)}
	for _, w := range workloads {
		for _, b := range report.Brokers {
			if w.Once && ctx.Err() == nil {
				samples, err := runTurn(ctx, progress, b, 1, []Workload{w})
				report.Samples, failures = append(report.Samples, samples...), append(failures, err)
			}
		}
	}
	return errors.Join(failures...)
}

func runRounds(ctx context.Context, progress io.Writer, report *Report, workloads []Workload) error {
	var failures []error
	for round := range report.Rounds {
		for _, b := range order(report.Brokers, round, report.Rounds) {
			// After a failure, the remaining workloads run on a new cluster.
			left := slices.DeleteFunc(slices.Clone(workloads), func(w Workload) bool { return !w.runsOn(b.ID) })
			for len(left) > 0 {
				samples, err := runTurn(ctx, progress, b, round+1, left)
				report.Samples = append(report.Samples, samples...)
				failures = append(failures, err)
				if len(samples) == 0 || ctx.Err() != nil {
					return errors.Join(failures...)
				}
				left = left[len(samples):]
			}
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

// runTurn starts a cluster and measures the workloads on it. It stops after the first failure.
func runTurn(ctx context.Context, progress io.Writer, b Broker, round int, workloads []Workload) (samples []Result, err error) {
	start := time.Now()
	s, err := startSession(ctx, b)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	fmt.Fprintf(progress, "round %d: %s started in %.1f s\n", round, b.Title, time.Since(start).Seconds())
	for _, w := range workloads {
		start = time.Now()
		r, err := s.measure(ctx, w)
		r.Broker, r.Workload, r.Round = b.ID, w.Name, round
		if err != nil {
			r.Error = err.Error()
		}
		printSample(progress, w.Name, r, time.Since(start))
		samples = append(samples, r)
		if err != nil {
			return samples, fmt.Errorf("%s, workload %s, round %d: %w", b.Title, w.Name, round, err)
		}
	}
	return samples, nil
}

func printSample(out io.Writer, label string, r Result, took time.Duration) {
	fmt.Fprintf(out, "  %-10s %4.1f s  ", label, took.Seconds())
	switch {
	case r.Error != "":
		fmt.Fprintf(out, "failed: %s\n", r.Error)
	case r.KBPerConnection != 0:
		fmt.Fprintf(out, "%d connections in %.1f s, each with %.0f µs of CPU time, %.1f KB at first and %.1f KB when idle\n",
			r.Count, r.Seconds, r.CPU, r.KBPerNewConnection, r.KBPerConnection)
	case r.Count == 0:
		fmt.Fprintf(out, "%.2f%% of a core, %.0f MB\n", r.IdlePercent, r.megabytes())
	default:
		fmt.Fprintf(out, "%7.0f/s %7.0f delivered/s  CPU %7.1f µs (clients %5.1f)  p50 %7.2f ms  p99 %7.2f ms %5.0f MB\n",
			r.PerSec, r.DeliveredPerSec, r.CPU, r.ClientCPU, millis(r.P50), millis(r.P99), r.megabytes())
	}
	if r.Baseline != nil {
		fmt.Fprintf(out, "  %-10s %6s  %7.0f/s %20s CPU %7.1f µs %31s p99 %7.2f ms\n", "  baseline", "", r.Baseline.PerSec, "", r.Baseline.CPU, "", millis(r.Baseline.P99))
	}
}
