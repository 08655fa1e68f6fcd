package main

import "testing"

func TestSchedulerUsesOneCPUAtLowLoadAndAllCPUsAtHighLoad(t *testing.T) {
	var p parallelism
	for i, step := range []struct {
		load      float64
		intervals int
		single    bool
	}{
		{0, 0, false},
		{0.1, calmIntervals - 1, false},
		{0.1, 1, true},
		{busyLoad, 100, true},
		{0.9, 1, false}, // one busy interval switches back to all CPUs
		{0.1, calmIntervals - 1, false},
		{3, 1, false},
		{0.1, calmIntervals - 1, false},
		{0, 1, true},
	} {
		for range step.intervals {
			p.observe(step.load, false)
		}
		if p.single() != step.single {
			t.Fatalf("step %d: single is %v after %d intervals at load %v", i, p.single(), step.intervals, step.load)
		}
	}
}

func TestDiskReadsUseAllCPUs(t *testing.T) {
	p := parallelism{calm: calmIntervals}
	p.observe(0.1, true)
	if p.single() {
		t.Error("a node that reads from disk stays on one CPU")
	}
}
