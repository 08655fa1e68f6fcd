package bench

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
)

// WriteJSON writes the result as one JSON object.
func (r *Result) WriteJSON(w io.Writer) error {
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	return encoder.Encode(r)
}

// WriteTable writes the result as a human-readable table.
func (r *Result) WriteTable(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "\nRun %s after %.1f s (%.1f s measured).\n", r.Status, r.ElapsedSeconds, r.MeasuredSeconds)
	r.writeThroughput(&b)
	r.writeLatency(&b)
	if messages := max(r.Messages.Sent, r.Messages.Consumed); r.CPUSeconds > 0 && r.ElapsedSeconds > 0 && messages > 0 {
		fmt.Fprintf(&b, "\nwarren bench used %.0f%% of one CPU core (%.1f µs per message).\n", 100*r.CPUSeconds/r.ElapsedSeconds, 1e6*r.CPUSeconds/float64(messages))
	}
	for _, warning := range r.Warnings {
		fmt.Fprintf(&b, "Warning: %s\n", warning)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func (r *Result) writeThroughput(b *strings.Builder) {
	s, m := r.Settings, r.Messages
	fmt.Fprintf(b, "\n%-13s %12s %12s %10s\n", "Messages", "total", "per second", "MiB/s")
	row := func(show bool, name string, total int64, rate float64) {
		if !show {
			return
		}
		mebibytes := "-" // a consumer-only run does not track message sizes, so it has no byte rate
		if s.Publishers > 0 {
			mebibytes = fmt.Sprintf("%.2f", rate*float64(s.SizeBytes)/(1<<20))
		}
		fmt.Fprintf(b, "%-13s %12d %12.1f %10s\n", name, total, rate, mebibytes)
	}
	row(s.Publishers > 0, "sent", m.Sent, r.Rates.Sent)
	row(s.Publishers > 0 && s.Confirm > 0, "confirmed", m.Confirmed, r.Rates.Confirmed)
	row(s.Consumers > 0, "consumed", m.Consumed, r.Rates.Consumed)
	for _, c := range []struct {
		name  string
		total int64
	}{
		{"nacked", m.Nacked}, {"returned", m.Returned}, {"redelivered", m.Redelivered},
		{"unsent", m.Unsent}, {"unconfirmed", m.Unconfirmed}, {"undelivered", m.Undelivered},
	} {
		if c.total > 0 {
			fmt.Fprintf(b, "%-13s %12d\n", c.name, c.total)
		}
	}
}

func (r *Result) writeLatency(b *strings.Builder) {
	if r.SendDelay == nil && r.ConfirmLatency == nil && r.EndToEndLatency == nil {
		return
	}
	fmt.Fprintf(b, "\n%-13s %9s %9s %9s %9s %9s %9s %9s\n", "Latency (ms)", "min", "p50", "p75", "p95", "p99", "p99.9", "max")
	row := func(name string, l *Latency) {
		if l != nil {
			fmt.Fprintf(b, "%-13s %9.2f %9.2f %9.2f %9.2f %9.2f %9.2f %9.2f\n", name, l.Min, l.P50, l.P75, l.P95, l.P99, l.P999, l.Max)
		}
	}
	row("send delay", r.SendDelay)
	row("confirm", r.ConfirmLatency)
	row("end-to-end", r.EndToEndLatency)
	if r.Settings.Rate > 0 {
		b.WriteString("\nLatency is measured from each message's scheduled send time, so it includes the send delay.\n")
	} else {
		b.WriteString("\nWithout --rate, publishers wait for the broker, and latency is measured from the actual send.\n" +
			"It mostly shows queueing at saturation and understates stalls. Set --rate to measure latency.\n")
	}
}
