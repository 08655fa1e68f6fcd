//go:build linux

package bench

import "time"

const (
	// A sample is disturbed if the steal time or the CPU time of other processes exceeds these fractions of all cores. On two cores, the
	// idle clusters use about half of maxOthers, and a load that saturates a virtual disk causes about half of maxSteal.
	maxSteal  = 0.08
	maxOthers = 0.10

	maxRepeats = 2
	// Repeats may take repeatGrace plus repeatShare of the time since the run began. A budget that grows with the run cannot be used up
	// by one long disturbance at its start.
	repeatGrace = 10 * time.Second
	repeatShare = 0.10
)

// foreignLoad is the load on the machine that a sample did not cause, in fractions of all cores.
type foreignLoad struct{ steal, others float64 }

// severity is above 1 for a disturbed sample.
func (l foreignLoad) severity() float64 { return max(l.steal/maxSteal, l.others/maxOthers) }

// attempt is one try at a sample, or at several samples that are read in one window.
type attempt struct {
	results []Result
	load    foreignLoad
	took    time.Duration
}

// repeater repeats disturbed samples within the run's budget.
type repeater struct {
	elapsed func() time.Duration // since the run began
	spent   time.Duration        // on repeats
}

// take calls try() until an attempt is undisturbed, with at most `repeats` extra calls. It returns the results of the least disturbed
// attempt. The choice never depends on the measured values. A failed attempt is not repeated or replaced.
func (p *repeater) take(repeats int, try func() (attempt, error)) ([]Result, error) {
	best, err := try()
	n := 0
	for ; err == nil && best.load.severity() > 1 && n < repeats && p.affords(best.took); n++ {
		var next attempt
		next, err = try()
		if p.spent += next.took; next.load.severity() < best.load.severity() {
			best = next
		}
	}
	if err != nil {
		return nil, err
	}
	for i := range best.results {
		r := &best.results[i]
		r.Steal, r.Others, r.Repeats, r.Disturbed = best.load.steal, best.load.others, n, best.load.severity() > 1
	}
	return best.results, nil
}

func (p *repeater) affords(d time.Duration) bool {
	return p.spent+d <= repeatGrace+time.Duration(repeatShare*float64(p.elapsed()))
}
