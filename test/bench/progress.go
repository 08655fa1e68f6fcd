//go:build linux

package bench

import (
	"fmt"
	"io"
	"slices"
	"time"
)

func printSample(out io.Writer, label string, r Result, took time.Duration) {
	var notes string
	if n := float64(r.Count); r.Setup == Cloud && n > 0 {
		notes = fmt.Sprintf("  %.2f syncs (+%.2f ms) and %.1f packets (+%.2f ms) each",
			float64(r.Syncs.Count)/n, millis(r.Syncs.Mean()), float64(r.Packets.Count)/n, millis(r.Packets.Mean()))
	}
	if r.Repeats > 0 {
		notes += fmt.Sprintf("  (%d attempts)", 1+r.Repeats)
	}
	if r.Disturbed {
		notes += fmt.Sprintf("  disturbed: %.0f%% steal time, %.0f%% other processes", 100*r.Steal, 100*r.Others)
	}
	fmt.Fprintf(out, "  %-10s %4.1f s  ", label, took.Seconds())
	switch {
	case r.Error != "":
		fmt.Fprintf(out, "failed: %s\n", r.Error)
	case r.ControlP50 != 0:
		fmt.Fprintf(out, "%7.0f/s  CPU %7.1f µs  quiet p50 %7.2f ms  control p50 %7.2f ms%s\n", r.PerSec, r.CPU, millis(r.P50), millis(r.ControlP50), notes)
	case r.ConfirmPause != 0:
		fmt.Fprintf(out, "confirms paused for %.0f ms, and deliveries for %.0f ms%s\n", millis(r.ConfirmPause), millis(r.DeliveryPause), notes)
	case r.KBPerConnection != 0:
		fmt.Fprintf(out, "%d connections in %.1f s, each with %.0f µs of CPU time, %.1f KB at first and %.1f KB when idle\n",
			r.Count, r.Seconds, r.CPU, r.KBPerNewConnection, r.KBPerConnection)
	case slices.ContainsFunc(StreamWorkloads(), func(w Workload) bool { return w.Name == r.Workload }):
		fmt.Fprintf(out, "%9.0f/s  CPU %7.3f µs (clients %6.3f) %5.0f MB%s\n", r.PerSec, r.CPU, r.ClientCPU, r.megabytes(), notes)
	case r.Clients > 0:
		fmt.Fprintf(out, "%7.0f/s  CPU %7.1f µs (clients %6.1f)%s\n", r.PerSec, r.CPU, r.ClientCPU, notes)
	case r.Count == 0:
		fmt.Fprintf(out, "%.2f%% of a core, %.0f MB%s\n", r.IdlePercent, r.megabytes(), notes)
	default:
		fmt.Fprintf(out, "%7.0f/s %7.0f delivered/s  CPU %7.1f µs (clients %5.1f)  p50 %7.2f ms  p99 %7.2f ms %5.0f MB%s\n",
			r.PerSec, r.DeliveredPerSec, r.CPU, r.ClientCPU, millis(r.P50), millis(r.P99), r.megabytes(), notes)
	}
	if r.Baseline != nil {
		fmt.Fprintf(out, "  %-10s %6s  %7.0f/s %20s CPU %7.1f µs %31s p99 %7.2f ms\n", "  baseline", "", r.Baseline.PerSec, "", r.Baseline.CPU, "", millis(r.Baseline.P99))
	}
}
