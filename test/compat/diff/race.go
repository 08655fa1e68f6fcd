package diff

import (
	"context"
	"time"
)

const (
	// lateGrace is how long a run may continue after it has lost a race. It may be waiting for a message that has already expired.
	lateGrace = 10 * time.Second
	// raceAttempts is the number of runs that a scenario gets to win its races.
	raceAttempts = 5
)

// Race runs steps that must finish within d, because a timer of the broker, such as a TTL, changes their outcome after that. If the steps
// take longer and the transcript is wrong, the run proves nothing, and the Runner repeats it. Keep the steps few, and leave out any wait for
// the timer itself.
//
// After raceAttempts such runs, the scenario is reported as skipped. It fails only in the long tier.
func (s *S) Race(d time.Duration, steps func()) {
	begin, giveUp := time.Now(), time.AfterFunc(d+lateGrace, s.cancel)
	defer func() { // also if a step stops the scenario
		if time.Since(begin) < d {
			giveUp.Stop()
		} else {
			s.late = true
		}
	}()
	steps()
}

// tryWarren runs a scenario on Warren until its transcript is as expected or it has lost no race. It returns nil if the scenario passes.
func (r *Runner) tryWarren(ctx context.Context, sc *Scenario, k Kind, reference []string) *Failure {
	for attempt := 1; ; attempt++ {
		got, late := r.transcript(ctx, r.Warren, sc, k)
		why := sc.judge(reference, got)
		if why == "" {
			return nil
		}
		if !late || attempt == raceAttempts {
			return &Failure{Text: why, Late: late}
		}
	}
}
