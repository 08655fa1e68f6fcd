//go:build linux

package bench

import (
	"strings"
	"testing"
)

func TestCompareFailsIfAHeadlineRatioDiffersByMoreThanAFifth(t *testing.T) {
	slowed := func(broker string, factor float64) *Report {
		r := completeRun()
		for i, s := range r.Samples {
			if s.Broker == broker && s.Workload == "1k" {
				r.Samples[i].CPU *= factor
			}
		}
		return r
	}
	table, err := Compare(completeRun(), slowed(IDRabbitMQ, 1.2))
	check(t, err)
	checkContains(t, table,
		"| Saturated, 1 KiB | CPU µs per message | vs. quorum | 4.0x (4.0–4.0) | 4.8x (4.8–4.8) | 20.0% |",
		"| ÷ floor | 1.25x (1.25–1.25) | 1.25x (1.25–1.25) | 0.0% |",
	)
	for _, broker := range []string{IDRabbitMQ, IDWarren} { // the ratio rises, or falls
		if _, err := Compare(completeRun(), slowed(broker, 1.21)); err == nil || !strings.Contains(err.Error(), "1k vs. quorum differs by 21.0%") {
			t.Errorf("with a slower %s: %v", broker, err)
		}
	}
	if _, err := Compare(completeRun(), &Report{}); err == nil || !strings.Contains(err.Error(), "lacks the ratio") {
		t.Errorf("with an empty run: %v", err)
	}
}
