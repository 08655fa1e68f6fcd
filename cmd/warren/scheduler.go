package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/warrenmq/warren/cluster/tick"
)

// A message passes through about ten goroutines on each node. While other CPUs are idle, Go wakes a thread at
// almost every step, and at a moderate load that costs more than the work itself. A node therefore runs its
// goroutines on one CPU at a time until it needs more. Blocking system calls still get threads of their own.
const (
	loadInterval  = 200 * time.Millisecond // aligned with the stall monitor, to share its wake-up
	busyLoad      = 0.6                    // of one CPU; above it, the node uses all CPUs
	calmIntervals = 8                      // consecutive intervals at or below busyLoad before it returns to one
)

// parallelism decides whether the process needs more than one CPU. It starts with all of them.
type parallelism struct{ calm int }

// observe takes the number of CPUs that were used in the last interval.
func (p *parallelism) observe(load float64) {
	p.calm = min(p.calm+1, calmIntervals)
	if load > busyLoad {
		p.calm = 0
	}
}

func (p *parallelism) single() bool { return p.calm == calmIntervals }

// tuneScheduler adapts Go's scheduler to the load until ctx ends. Setting GOMAXPROCS turns it off.
func tuneScheduler(ctx context.Context, running *sync.WaitGroup, logger *slog.Logger) {
	if os.Getenv("GOMAXPROCS") != "" {
		return
	}
	if err := raiseTimerSlack(); err != nil {
		logger.Debug("cannot set the timer slack", "error", err)
	}
	running.Go(func() {
		if err := adaptParallelism(ctx); err != nil {
			logger.Warn("cannot measure CPU use; the node always uses all CPUs", "error", err)
		}
	})
}

func adaptParallelism(ctx context.Context) error {
	defer runtime.SetDefaultGOMAXPROCS()
	var p parallelism
	used, err := cpuTime()
	for at := time.Now(); err == nil; {
		select {
		case <-tick.Next(loadInterval):
		case <-ctx.Done():
			return nil
		}
		usedBefore, before, wasSingle := used, at, p.single()
		used, err = cpuTime()
		at = time.Now()
		p.observe(float64(used-usedBefore) / float64(at.Sub(before)))
		switch {
		case p.single() == wasSingle:
		case p.single():
			runtime.GOMAXPROCS(1)
		default:
			runtime.SetDefaultGOMAXPROCS()
		}
	}
	return err
}

// cpuTime is the CPU time that this process has used.
func cpuTime() (time.Duration, error) {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0, fmt.Errorf("getrusage: %w", err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()), nil
}
