//go:build linux

package bench

import (
	"errors"
	"runtime"
	"testing"
	"time"
)

func TestDisturbedSampleIsRepeatedWithinBounds(t *testing.T) {
	calm, worst := foreignLoad{maxSteal, maxOthers}, foreignLoad{1, 1}
	stolen, busy := foreignLoad{steal: 2 * maxSteal}, foreignLoad{others: 3 * maxOthers}
	for _, tc := range []struct {
		name           string
		loads          []foreignLoad // of all attempts that must be made
		spent, elapsed time.Duration
		kept           int64 // index of the attempt
		disturbed      bool
	}{
		{name: "calm", loads: []foreignLoad{calm}},
		{name: "steal time", loads: []foreignLoad{stolen, calm}, kept: 1},
		{name: "other processes", loads: []foreignLoad{busy, busy, calm}, kept: 2},
		{name: "never calm", loads: []foreignLoad{busy, stolen, worst}, kept: 1, disturbed: true},
		{name: "no budget", loads: []foreignLoad{busy}, spent: repeatGrace, disturbed: true},
		{name: "budget for one repeat", loads: []foreignLoad{busy, worst}, spent: repeatGrace - time.Second, disturbed: true},
		{name: "budget grows with the run", loads: []foreignLoad{busy, calm}, spent: repeatGrace, elapsed: time.Minute, kept: 1},
	} {
		p := repeater{spent: tc.spent, elapsed: func() time.Duration { return tc.elapsed }}
		attempts := 0
		results, err := p.take(maxRepeats, func() (attempt, error) {
			if attempts++; attempts > len(tc.loads) {
				return attempt{}, errors.New("too many attempts")
			}
			return attempt{results: []Result{{Count: int64(attempts - 1)}}, load: tc.loads[attempts-1], took: time.Second}, nil
		})
		if err != nil {
			t.Fatalf("%s: %v", tc.name, err)
		}
		r := results[0]
		if r.Count != tc.kept || r.Disturbed != tc.disturbed || r.Repeats != len(tc.loads)-1 ||
			(foreignLoad{r.Steal, r.Others}) != tc.loads[tc.kept] {
			t.Errorf("%s: got %+v after %d attempts", tc.name, r, attempts)
		}
	}
}

func TestFailedRepeatFailsTheSample(t *testing.T) {
	failure := errors.New("lost a message")
	outcomes := []error{nil, failure}
	p := repeater{elapsed: func() time.Duration { return 0 }}
	_, err := p.take(maxRepeats, func() (attempt, error) {
		err := outcomes[0]
		outcomes = outcomes[1:]
		return attempt{results: make([]Result, 1), load: foreignLoad{steal: 1}}, err
	})
	if !errors.Is(err, failure) {
		t.Errorf("got %v, want %v", err, failure)
	}
}

func TestHostTimesAreReadFromProc(t *testing.T) {
	if got, err := parseSteal("cpu  1 2 3 4 5 6 7 80 9 10\ncpu0 1 2 3 4 5 6 7 40 9 10\n"); got != 800*time.Millisecond || err != nil {
		t.Errorf("the steal time is %v (%v), want 800ms", got, err)
	}
	for stat, want := range map[string]time.Duration{
		"7 (a) b) S 1 7 7 0 -1 4194560 9 9 9 9 1 20 300 4000 20 0": 43210 * time.Millisecond,
		"8 (kworker) I 2 0 0 0 -1 69238880 0 0 0 0 0 50 0 0 20 0":  0,
	} {
		if got, err := parseProcessCPU(stat); got != want || err != nil {
			t.Errorf("%q has the CPU time %v (%v), want %v", stat, got, err, want)
		}
	}
	if _, err := parseProcessCPU("7 (a) S 1 7 7 0 -1 0"); err == nil {
		t.Error("a truncated line was accepted")
	}
	cores := time.Duration(runtime.NumCPU()) * time.Second
	before := hostTimes{at: time.Unix(0, 0), steal: time.Hour, others: time.Hour}
	after := hostTimes{at: time.Unix(4, 0), steal: time.Hour + cores, others: time.Hour + 2*cores}
	if got := after.since(before); got != (foreignLoad{steal: 0.25, others: 0.5}) {
		t.Errorf("the foreign load is %+v, want a quarter and a half of all cores", got)
	}
}

func TestOnlyOtherBrokersAreRetriedWithinABound(t *testing.T) {
	var r Report
	if r.allowRetry(IDWarren) || r.allowRetry(IDBefore) {
		t.Error("a failure of Warren may be retried")
	}
	for range maxRetries {
		if !r.allowRetry(IDRabbitMQ) {
			t.Fatalf("refused after %d retries", r.Retries)
		}
	}
	if r.allowRetry(IDClassic) || r.Retries != maxRetries {
		t.Errorf("counted %d retries, want at most %d", r.Retries, maxRetries)
	}
}
