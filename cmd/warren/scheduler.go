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
	busyLoad      = 0.6                    // share of one CPU above which the node uses all CPUs
	calmIntervals = 3                      // consecutive intervals at or below busyLoad before it returns to one
)

// parallelism decides whether the process needs more than one CPU. It starts with all of them.
type parallelism struct{ calm int }

// observe takes the number of CPUs that were used in the last interval, and whether the process read from disk.
// A read takes no CPU time, but on one CPU all other goroutines would wait behind it.
func (p *parallelism) observe(load float64, diskReads bool) {
	p.calm = min(p.calm+1, calmIntervals)
	if load > busyLoad || diskReads {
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
	used, err := readUsage()
	for at := time.Now(); err == nil; {
		select {
		case <-tick.Next(loadInterval):
		case <-ctx.Done():
			return nil
		}
		usedBefore, before, wasSingle := used, at, p.single()
		used, err = readUsage()
		at = time.Now()
		p.observe(float64(used.cpu-usedBefore.cpu)/float64(at.Sub(before)), used.blocksRead > usedBefore.blocksRead)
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

// usage is this process's resource use since it started.
type usage struct {
	cpu        time.Duration
	blocksRead int64 // from disk, not from the page cache
}

func readUsage() (usage, error) {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return usage{}, fmt.Errorf("getrusage: %w", err)
	}
	return usage{cpu: time.Duration(u.Utime.Nano() + u.Stime.Nano()), blocksRead: int64(u.Inblock)}, nil
}
