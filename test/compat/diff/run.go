package diff

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"strings"
	"sync/atomic"
)

// Runner runs scenarios on both brokers.
type Runner struct {
	RabbitMQ, Warren *Broker
	// Recordings is an optional store for RabbitMQ's transcripts. If the RabbitMQ field is nil, the Runner replays the stored transcripts.
	Recordings *Recordings

	run  string // keeps this process's queue and exchange names distinct from those of other processes
	runs atomic.Uint32
}

// NewRunner returns a new Runner. Different Runners never generate the same object name.
func NewRunner(rabbit, warren *Broker) *Runner {
	return &Runner{RabbitMQ: rabbit, Warren: warren, run: fmt.Sprintf("%04x", rand.IntN(1<<16))}
}

// Failure is an unexpected transcript.
type Failure struct {
	Text string
	Late bool // every run lost a race, so the machine may be too slow for the scenario; see S.Race
}

// Try runs a scenario for each of its queue kinds. It returns one Failure per failed kind.
func (r *Runner) Try(ctx context.Context, sc *Scenario) (failures []Failure) {
	references := make(map[Kind][]string)
	for _, k := range sc.referenceKinds() {
		if r.RabbitMQ != nil {
			references[k] = r.record(ctx, sc, k)
		} else if references[k] = r.Recordings.get(recordingKey(sc, k)); references[k] == nil {
			return []Failure{{Text: fmt.Sprintf("no RabbitMQ transcript is recorded for %q; run `%s`", recordingKey(sc, k), RecordCommand)}}
		}
	}
	for _, k := range sc.kinds() {
		f := r.tryWarren(ctx, sc, k, references[k.reference()])
		if f == nil {
			continue
		}
		f.Text = fmt.Sprintf("queues: %s\n%s", k, f.Text)
		if r.RabbitMQ == nil && sc.Want == "" {
			f.Text += "\n  RabbitMQ's lines are from a recording; if the scenario has changed, run `" + RecordCommand + "`"
		}
		failures = append(failures, *f)
	}
	return failures
}

// Record runs a scenario only on RabbitMQ and stores the transcripts in Recordings.
func (r *Runner) Record(ctx context.Context, sc *Scenario) {
	for _, k := range sc.referenceKinds() {
		r.record(ctx, sc, k)
	}
}

func (r *Runner) record(ctx context.Context, sc *Scenario, k Kind) []string {
	lines, _ := r.transcript(ctx, r.RabbitMQ, sc, k)
	if r.Recordings != nil {
		r.Recordings.set(recordingKey(sc, k), lines)
	}
	return lines
}

// Show returns a scenario's transcripts without comparing them. Use it when only one broker is running.
func (r *Runner) Show(ctx context.Context, sc *Scenario) string {
	b := r.RabbitMQ
	if b == nil {
		b = r.Warren
	}
	var all []string
	for _, k := range sc.kinds() {
		if b == r.RabbitMQ && k != k.reference() {
			continue
		}
		lines, _ := r.transcript(ctx, b, sc, k)
		all = append(all, fmt.Sprintf("queues: %s\n    %s", k, strings.Join(lines, "\n    ")))
	}
	return strings.Join(all, "\n")
}

// judge compares Warren's transcript with the expected one and returns "" if they match.
func (sc *Scenario) judge(reference []string, got []string) string {
	if last := got[len(got)-1]; strings.HasPrefix(last, stoppedMark) && !strings.Contains(sc.Want+sc.Delta, last) {
		return sc.compared(reference, got) + "\n  the program has to come to its end on Warren"
	}
	return sc.compared(reference, got)
}

func (sc *Scenario) compared(reference []string, got []string) string {
	if reference == nil {
		if want := tidy(sc.Want); strings.Join(got, "\n") != want {
			return "- wanted, + got:\n" + whole(compare(strings.Split(want, "\n"), got))
		}
		return ""
	}
	edits := compare(sc.upgraded(reference), got)
	have, want := changes(edits), tidy(sc.Delta)
	if have == want {
		return ""
	}
	why := "- RabbitMQ, + Warren:\n" + whole(edits)
	if want != "" {
		why += "\n  expected to differ in:\n    " + strings.ReplaceAll(want, "\n", "\n    ")
	}
	return why
}

// upgraded applies the scenario's Upgrade function to RabbitMQ's transcript.
func (sc *Scenario) upgraded(lines []string) []string {
	if sc.Upgrade == nil {
		return lines
	}
	var all []string
	for _, l := range lines {
		if l = sc.Upgrade(l); l != "" {
			all = append(all, l)
		}
	}
	return all
}

// transcript runs the scenario once on b and returns the recorded lines, and whether the run lost a race.
func (r *Runner) transcript(ctx context.Context, b *Broker, sc *Scenario, k Kind) (lines []string, late bool) {
	n := r.runs.Add(1)
	limited, cancel := context.WithTimeout(ctx, sc.limit(b))
	defer cancel()
	s := &S{
		ctx: limited, cancel: cancel, broker: b, kind: k, counters: sc.Counters, first: int(n % 3),
		away:   b.warren != nil && k.away() && !sc.Faults,
		suffix: fmt.Sprintf("-%s%04x", r.run, n&0xffff), seen: make(map[string]string),
	}
	s.play(func(s *S) {
		if sc.Alone && b.warren != nil { // an earlier scenario's disk alarm may have moved leaders
			if err := b.warren.AwaitHome(s.ctx); err != nil {
				s.stop("%v", err)
			}
		}
		sc.Run(s)
	})
	ending, cancel2 := context.WithTimeout(ctx, waitLimit) // give the cleanup its own timeout: it must run even if the scenario timed out, or an alarm could block later scenarios
	defer cancel2()
	lines = s.lines // cleanup is not recorded
	s.end(ending)
	return lines, s.late
}

// play runs a scenario's function until it returns or is stopped.
func (s *S) play(program func(*S)) {
	defer func() {
		switch r := recover(); r.(type) {
		case nil, stopped:
		default: // a panic in one scenario must not stop the others
			s.Record("%s%v\n%s", stoppedMark, r, debug.Stack())
		}
	}()
	program(s)
	if len(s.lines) == 0 {
		s.Record("nothing")
	}
}

// Differences runs a scenario and returns the diff between the brokers' transcripts, by queue kind. It ignores the scenario's expectations.
func (r *Runner) Differences(ctx context.Context, sc *Scenario) map[Kind]string {
	found := make(map[Kind]string)
	references := make(map[Kind][]string)
	for _, k := range sc.kinds() {
		ref := k.reference()
		if references[ref] == nil {
			references[ref], _ = r.transcript(ctx, r.RabbitMQ, sc, ref)
		}
		got, _ := r.transcript(ctx, r.Warren, sc, k)
		if lines := changes(compare(references[ref], got)); lines != "" {
			found[k] = lines
		}
	}
	return found
}
