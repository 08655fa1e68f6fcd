package sim

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/test/chaos/operator"
)

var (
	histories    = flag.Int("histories", 2, "how many histories of an operator's commands to run")
	givenHistory = flag.String("history", "", "with -seed, run these operations instead of the seed's")
	shrinkRuns   = flag.Int("shrink", 60, "how many runs may be spent on shrinking a failing history")
)

const historyLength = 30

func TestOperatorHistories(t *testing.T) {
	first, count := *from, *histories
	if *seed != 0 {
		first, count = *seed, 1
	}
	var mu sync.Mutex
	total := operator.Stats{}
	t.Cleanup(func() { // runs after the parallel subtests
		t.Logf("checked %v", total)
		for _, name := range []string{"checked messages", "checked dry runs", "checked refusals", "excused messages", "advised failback"} {
			if count >= 20 && total[name] == 0 && !t.Failed() { // fewer histories can lack one by chance
				t.Errorf("%d histories have no %s", count, name)
			}
		}
	})
	for n := first; n < first+uint64(count); n++ {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			h := operator.Draw(rand.New(rand.NewPCG(n, 10)), historyLength)
			if *givenHistory != "" {
				h = parseHistory(t, *givenHistory)
			}
			stats := checkHistory(t, n, h)
			mu.Lock()
			defer mu.Unlock()
			for name, count := range stats {
				total[name] += count
			}
		})
	}
}

func parseHistory(t *testing.T, text string) operator.History {
	h, err := operator.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func runHistory(t *testing.T, n uint64, h operator.History) (stats operator.Stats, log string, err error) {
	synctest.Test(t, func(t *testing.T) { stats, log, err = OperatorCampaign(t, n, h) })
	return stats, log, err
}

// checkHistory runs a history. If it fails, checkHistory saves the log, and reports a short history that fails in the same way.
func checkHistory(t *testing.T, n uint64, h operator.History) operator.Stats {
	stats, log, err := runHistory(t, n, h)
	if *seed != 0 {
		t.Log("\n" + log)
	}
	if err == nil {
		if stats["confirmed messages"] == 0 {
			t.Errorf("seed %d has confirmed no message", n)
		}
		return stats
	}
	short := operator.Shrink(h, *shrinkRuns, func(shorter operator.History) bool {
		_, _, again := runHistory(t, n, shorter)
		for _, violation := range []error{operator.ErrLost, operator.ErrChanged, operator.ErrUnhealthy} {
			if errors.Is(err, violation) {
				return errors.Is(again, violation)
			}
		}
		return again != nil
	})
	t.Errorf("%v\nto repeat it: -run TestOperatorHistories -seed %d -history '%s'", err, n, short)
	f, err := os.CreateTemp("", fmt.Sprintf("warren-sim-operator-%d-*.log", n))
	if err != nil {
		t.Fatalf("cannot save the log: %v", err)
	}
	_, err = f.WriteString(log)
	t.Logf("the log of the whole history is in %s (error: %v)", f.Name(), errors.Join(err, f.Close()))
	return stats
}
