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

// A node runs with GOMAXPROCS=1 until it needs more CPU. A message passes through about ten goroutines on each node, and with idle CPUs
// available, Go wakes a thread at almost every handoff. Under moderate load, these wakeups cost more than the work itself. Even with
// GOMAXPROCS=1, blocking system calls get their own threads.
const (
	loadInterval  = 200 * time.Millisecond // matches the disk stall monitor's interval, so one wakeup serves both
	busyLoad      = 0.6                    // share of one CPU above which the node uses all CPUs
	calmIntervals = 3                      // consecutive intervals at or below busyLoad before returning to one CPU
)

// parallelism decides whether the process needs more than one CPU. Initially, the process uses all CPUs.
type parallelism struct{ calm int }

// observe records the last interval's load, in CPUs, and whether the process read from disk. An interval with disk reads counts as busy
// even at low load, because with GOMAXPROCS=1 a blocked read would delay all other goroutines.
func (p *parallelism) observe(load float64, diskReads bool) {
	p.calm = min(p.calm+1, calmIntervals)
	if load > busyLoad || diskReads {
		p.calm = 0
	}
}

func (p *parallelism) single() bool { return p.calm == calmIntervals }

// tuneScheduler adapts Go's scheduler to the load until ctx ends. Setting the GOMAXPROCS environment variable disables the tuning.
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
	blocksRead int64 // blocks read from disk, excluding page cache hits
}

func readUsage() (usage, error) {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return usage{}, fmt.Errorf("getrusage: %w", err)
	}
	return usage{cpu: time.Duration(u.Utime.Nano() + u.Stime.Nano()), blocksRead: int64(u.Inblock)}, nil
}
