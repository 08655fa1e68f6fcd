package main

import (
	"testing"
	"testing/fstest"
	"time"
)

func TestNumberOfCPUsInUseAdjustsGraduallyToLoad(t *testing.T) {
	p := parallelism{cpus: 6, limit: 6}
	for i, step := range []struct {
		demand          float64
		intervals, cpus int
	}{
		{0.1, calmIntervals - 1, 6},
		{0.1, 1, 3},
		{0.1, 2 * calmIntervals, 1},
		{0.7, 100, 1},
		{0.9, 1, 2},   // one busy interval switches back to all CPUs
		{0.7, 100, 2}, // a demand between the two thresholds changes nothing
		{0.1, calmIntervals - 1, 2},
		{2, 100, 4},
		{9, 100, 6},
	} {
		for range step.intervals {
			p.observe(step.demand, false)
		}
		if p.cpus != step.cpus {
			t.Fatalf("step %d: %d CPUs after %d intervals at demand %v, want %d", i, p.cpus, step.intervals, step.demand, step.cpus)
		}
	}
}

func TestNodeTriesFewerCPUsIfOnlyRunQueueWaitsNeedThem(t *testing.T) {
	for name, c := range map[string]struct {
		used      float64
		diskReads bool
		cpus      int
	}{
		"little CPU time": {used: 0.4, cpus: 1},
		"much CPU time":   {used: 0.7, cpus: 2},
		"disk reads":      {used: 0.4, diskReads: true, cpus: 2},
	} {
		p := parallelism{cpus: 2, limit: 2}
		for i := range trialAfter {
			if p.cpus != 2 {
				t.Fatalf("%s: %d CPUs after only %d intervals", name, p.cpus, i)
			}
			p.tryFewer(c.used, c.diskReads)
		}
		if p.cpus != c.cpus {
			t.Errorf("%s: %d CPUs, want %d", name, p.cpus, c.cpus)
		}
		if p.observe(1, false); p.cpus != 2 {
			t.Errorf("%s: %d CPUs after a busy interval, want 2", name, p.cpus)
		}
	}
}

func TestASpareCPUDoesNotKeepMoreThanTwo(t *testing.T) {
	p := parallelism{cpus: 8, limit: 8}
	for range 10 * trialAfter {
		p.tryFewer(0.3, true)
	}
	if p.cpus != 2 {
		t.Errorf("%d CPUs, want 2", p.cpus)
	}
}

func TestNodeUsesAnExtraCPUWhileReadingFromDisk(t *testing.T) {
	p := parallelism{cpus: 1, limit: 8}
	p.observe(0.1, true)
	if p.cpus != 2 {
		t.Errorf("a node that reads from disk uses %d CPUs, want 2", p.cpus)
	}
}

func TestMeasuredCPULoadIncludesRunQueueWaitTime(t *testing.T) {
	thread := &fstest.MapFile{Data: []byte("1 9000000000 1\n")}
	m := demandMeter{tasks: fstest.MapFS{"7/schedstat": thread}}
	if got := m.demand(time.Second/4, time.Second); got != 0.25 {
		t.Errorf("the demand without an earlier reading is %v, want 0.25", got)
	}
	thread.Data = []byte("1 9750000000 1\n")
	if got := m.demand(time.Second/4, time.Second); got != 1 {
		t.Errorf("the demand is %v, want 1", got)
	}
}

func TestLightlyLoadedNodeRarelyReadsThreadTimes(t *testing.T) {
	m := demandMeter{tasks: fstest.MapFS{"7/schedstat": {Data: []byte("1 1 1\n")}}}
	readings := func(used time.Duration, intervals int) (n int) {
		for range intervals {
			if m.demand(used, time.Second); m.threads != nil {
				n++
			}
		}
		return n
	}
	if n := readings(time.Second/4, 2*(2+restIntervals)+2); n != 6 {
		t.Errorf("%d readings under a light load, want 3 pairs", n)
	}
	if n := readings(time.Second/2, 5); n != 5 {
		t.Errorf("%d readings in the first 5 intervals of a higher load, want 5", n)
	}
}

func TestWaitTimeOfAMostlyIdleThreadIsNotLoad(t *testing.T) {
	before := map[string]threadTimes{"worker": {}, "other worker": {}, "monitor": {}}
	after := map[string]threadTimes{"worker": {40, 10}, "other worker": {30, 5}, "monitor": {8, 50}}
	if got := runQueueTime(before, after); got != 15 {
		t.Errorf("the run queue time is %d, want 15", got)
	}
}

func TestOnlyAnActiveNodeWithALargeHeapKeepsASpareCPU(t *testing.T) {
	for name, c := range map[string]struct {
		load            float64
		scanned         uint64
		diskReads, want bool
	}{
		"a large heap":   {load: 0.1, scanned: largeHeap, want: true},
		"an idle node":   {load: 0.01, scanned: largeHeap},
		"a smaller heap": {load: 0.5, scanned: largeHeap - 1},
		"disk reads":     {diskReads: true, want: true},
	} {
		if got := needsSpareCPU(c.load, c.diskReads, func() uint64 { return c.scanned }); got != c.want {
			t.Errorf("%s: needsSpareCPU = %v", name, got)
		}
	}
	if scannedBytes() == 0 {
		t.Error("the runtime reports nothing to scan")
	}
}
