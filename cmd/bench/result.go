package bench

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/warrenmq/warren/internal/xslices"
)

// Result is the outcome of a run. Its JSON form is documented in docs/operate/load-testing.md. Fields may be added, but existing fields
// must keep their names and units.
type Result struct {
	Status   string   `json:"status"` // completed, interrupted or failed
	Error    string   `json:"error"`
	Warnings []string `json:"warnings"`
	Settings Settings `json:"settings"`

	ElapsedSeconds  float64 `json:"elapsed_seconds"`  // total time, including the warm-up and the wait for outstanding messages
	MeasuredSeconds float64 `json:"measured_seconds"` // length of the period over which the rates are averaged
	CPUSeconds      float64 `json:"cpu_seconds"`      // CPU time of this process during the run; 0 if unknown

	Messages Messages `json:"messages"`
	Rates    Rates    `json:"messages_per_second"`

	// A latency is nil if it has no samples.
	SendDelay       *Latency `json:"send_delay"`
	ConfirmLatency  *Latency `json:"confirm_latency"`
	EndToEndLatency *Latency `json:"end_to_end_latency"`

	Blocked         int64    `json:"blocked_notifications"`
	RemainingQueues []string `json:"remaining_queues"` // queues created by the run and not deleted
}

// Settings is the run's configuration as reported in the result, without passwords.
type Settings struct {
	URLs            []string `json:"urls"`
	Publishers      int      `json:"publishers"`
	Consumers       int      `json:"consumers"`
	Queues          int      `json:"queues"`
	QueueType       string   `json:"queue_type"`
	SizeBytes       int      `json:"size_bytes"`
	Rate            float64  `json:"rate"`
	Confirm         int      `json:"confirm"`
	Prefetch        int      `json:"prefetch"`
	AutoAck         bool     `json:"autoack"`
	MultiAckEvery   int      `json:"multi_ack_every"`
	Count           int64    `json:"count"`
	WarmupSeconds   float64  `json:"warmup_seconds"`
	DurationSeconds float64  `json:"duration_seconds"`
	BatchSize       int      `json:"batch_size,omitempty"`
	Replay          bool     `json:"replay,omitempty"`
}

// Messages holds the message counts of the entire run, including the warm-up.
type Messages struct {
	Sent        int64 `json:"sent"`
	Confirmed   int64 `json:"confirmed"`
	Consumed    int64 `json:"consumed"`
	Nacked      int64 `json:"nacked"`
	Returned    int64 `json:"returned"`
	Redelivered int64 `json:"redelivered"`
	Unsent      int64 `json:"unsent"`
	Unconfirmed int64 `json:"unconfirmed"`
	Undelivered int64 `json:"undelivered"`
}

// Rates are messages per second in the measured period.
type Rates struct {
	Sent      float64 `json:"sent"`
	Confirmed float64 `json:"confirmed"`
	Consumed  float64 `json:"consumed"`
}

// Latency summarizes a histogram, in milliseconds. The values are rounded up by at most 1%.
type Latency struct {
	Samples int64   `json:"samples"`
	Min     float64 `json:"min_ms"`
	P50     float64 `json:"p50_ms"`
	P75     float64 `json:"p75_ms"`
	P95     float64 `json:"p95_ms"`
	P99     float64 `json:"p99_ms"`
	P999    float64 `json:"p999_ms"`
	Max     float64 `json:"max_ms"`
}

// result summarizes a run whose goroutines have all ended.
func (r *run) result() *Result {
	s := &r.stats
	result := &Result{
		Settings: r.settings(), Messages: r.messages(), Blocked: s.blockedTotal.Load(), RemainingQueues: r.remainingQueues(),
		ElapsedSeconds: round((r.end - r.start).Seconds()), CPUSeconds: round(r.cpu.Seconds()),
	}
	result.Messages.Unsent = r.recordWaiting()
	result.SendDelay, result.ConfirmLatency, result.EndToEndLatency = summarize(&s.sendDelay), summarize(&s.confirmLatency), summarize(&s.endToEndLatency)
	publishing, consuming := r.measuredTime(&s.sent, &s.confirmed), r.measuredTime(&s.consumed)
	result.MeasuredSeconds = round(max(publishing, consuming).Seconds())
	result.Rates = Rates{Sent: perSecond(&s.sent, publishing), Confirmed: perSecond(&s.confirmed, publishing), Consumed: perSecond(&s.consumed, consuming)}
	result.Warnings = r.warnings(result)
	return result
}

func (r *run) settings() Settings {
	c := &r.cfg
	settings := Settings{
		Publishers: c.Publishers, Consumers: c.Consumers, Queues: len(r.queues), QueueType: c.QueueType, SizeBytes: c.SizeBytes,
		Rate: c.Rate, Confirm: c.ConfirmWindow, Prefetch: c.Prefetch, AutoAck: c.AutoAck, MultiAckEvery: c.AckEvery,
		Count: c.Count, WarmupSeconds: c.Warmup.Seconds(), DurationSeconds: c.Duration.Seconds(),
	}
	if c.UsesStreamProtocol() {
		settings.QueueType, settings.Prefetch, settings.MultiAckEvery, settings.BatchSize, settings.Replay = "stream", 0, 0, c.batchSize(), c.Replay
	}
	settings.URLs = xslices.Map(r.endpoints, endpoint.String)
	return settings
}

func (r *run) messages() Messages {
	s := &r.stats
	m := Messages{
		Sent: s.sent.total.Load(), Confirmed: s.confirmed.total.Load(), Consumed: s.consumed.total.Load(),
		Nacked: s.nacked.Load(), Returned: s.returned.Load(), Redelivered: s.redelivered.Load(), Undelivered: r.undelivered(),
	}
	if r.cfg.ConfirmWindow > 0 {
		m.Unconfirmed = s.unconfirmed()
	}
	return m
}

// recordWaiting records how long each unfinished message has waited so far, and returns the number of unsent messages. Without these
// samples, a broker stall at the end of a run would be missing from the latencies.
func (r *run) recordWaiting() (unsent int64) {
	var newest time.Duration
	for _, p := range r.publishers {
		unsent += p.recordWaiting(r.end)
		newest = max(newest, p.lastDue)
	}
	if r.cfg.timestamped() {
		// The run knows how many messages are undelivered, but not which ones. Assume that they were the last ones sent, which never
		// overstates their latency.
		var step float64
		if r.cfg.Rate > 0 {
			step = float64(time.Second) / (r.cfg.Rate * float64(r.cfg.Publishers))
		}
		r.stats.observeWaiting(&r.stats.endToEndLatency, r.undelivered(), newest, step, r.end)
	}
	return unsent
}

// measuredTime returns the period over which the counters' rates are averaged. If the run completed all Config.Count messages, the period
// ends when the counters last changed.
func (r *run) measuredTime(counters ...*counter) time.Duration {
	from, until := r.stats.period()
	end := r.end
	if r.countReached() && r.unacknowledged() == 0 && r.undelivered() == 0 {
		end = 0
		for _, c := range counters {
			end = max(end, time.Duration(c.last.Load()))
		}
	}
	return max(min(end, until)-from, 0)
}

func perSecond(c *counter, measured time.Duration) float64 {
	if measured == 0 {
		return 0
	}
	return round(float64(c.measured.Load()) / measured.Seconds())
}

func summarize(l *latencies) *Latency {
	d := l.measured.snapshot()
	if d.count() == 0 {
		return nil
	}
	at := func(q float64) float64 { return milliseconds(d.quantile(q)) }
	return &Latency{Samples: d.count(), Min: at(0), P50: at(0.5), P75: at(0.75), P95: at(0.95), P99: at(0.99), P999: at(0.999), Max: at(1)}
}

func milliseconds(d time.Duration) float64 { return round(d.Seconds() * 1000) }

// round rounds v to three decimal places.
func round(v float64) float64 { return math.Round(v*1000) / 1000 }

// warnings returns the caveats needed to interpret the result.
func (r *run) warnings(result *Result) []string {
	warnings := []string{}
	warn := func(condition bool, format string, args ...any) {
		if condition {
			warnings = append(warnings, fmt.Sprintf(format, args...))
		}
	}
	m := result.Messages
	from, _ := r.stats.period()
	warn(r.cfg.Warmup > 0 && (r.end <= from || result.MeasuredSeconds == 0), "The run ended during the warm-up, so nothing was measured.")
	warn(m.Unsent > 0, "The publishers were behind the requested rate: %d messages were due but never sent.", m.Unsent)
	warn(m.Unsent+m.Unconfirmed+m.Undelivered > 0, "Messages that never completed count with the time they had waited, so the latencies are lower bounds.")
	warn(r.cfg.endToEnd() && !r.cfg.timestamped(), "End-to-end latency needs messages of at least %d bytes, which hold a timestamp.", stampBytes)
	warn(r.cfg.ConfirmWindow == 0 && r.cfg.Consumers == 0 && r.cfg.Rate == 0,
		"Without confirms or consumers, the sent rate includes messages that were still in network buffers.")
	foreign := m.Consumed - r.stats.recognized.Load()
	warn(r.cfg.endToEnd() && r.cfg.timestamped() && foreign > 0, "%d consumed messages were not published by this run, and have no end-to-end latency.", foreign)
	warn(r.existing, "The queue type setting does not apply to the queues that already existed.")
	warn(r.backlog > 0 && r.cfg.endToEnd(),
		"Existing queues held %d messages at the start. Those consumed before publishing began count in the total, but not in the rate.", r.backlog)
	if reason := r.stats.blockedReason.Load(); reason != nil {
		warn(true, "The broker blocked publishers during the run: %q.", *reason)
	}
	return warnings
}

// rejected returns an error if the broker did not accept all messages.
func (m Messages) rejected() error {
	var errs []error
	if m.Nacked > 0 {
		errs = append(errs, fmt.Errorf("the broker nacked %d messages; check its log and the queues' length limits", m.Nacked))
	}
	if m.Returned > 0 {
		errs = append(errs, fmt.Errorf("the broker returned %d messages as unroutable; "+
			"check that the queues exist and that all URLs lead to the same cluster and virtual host", m.Returned))
	}
	return errors.Join(errs...)
}

func (r *Result) setStatus(err error) {
	switch {
	case err == nil:
		r.Status = "completed"
		return
	case errors.Is(err, ErrInterrupted):
		r.Status = "interrupted"
	default:
		r.Status = "failed"
	}
	r.Error = strings.ReplaceAll(err.Error(), "\n", "; ")
}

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
