package main

import (
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"runtime"
	"runtime/metrics"
	"sync"
	"syscall"
	"time"

	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/wait"
)

// A message passes through about ten goroutines on each node. If other CPUs are idle, Go wakes a thread at almost
// every handoff, and under moderate load these wakeups cost more than the work itself. A node therefore runs with
// the lowest GOMAXPROCS that meets its demand for CPU time. Blocking system calls still get their own threads.
const (
	loadInterval  = 200 * time.Millisecond // matches the disk stall monitor's interval, so one wakeup serves both
	busyLoad      = 0.8                    // GOMAXPROCS doubles if the demand per CPU exceeds this value
	calmLoad      = 0.6                    // GOMAXPROCS is halved only if the resulting demand per CPU is at most this value
	calmIntervals = 3                      // consecutive low-demand intervals required to halve GOMAXPROCS
	trialAfter    = 10                     // consecutive intervals of low CPU time after which GOMAXPROCS is halved on trial
	largeHeap     = 48 << 20               // bytes to scan, from which a garbage collection takes tens of milliseconds
)

// parallelism decides how many CPUs the process uses.
type parallelism struct {
	cpus, limit int
	calm        int // consecutive intervals in which half of the CPUs would have been enough
	light       int // consecutive intervals in which they would have been enough for the CPU time alone
}

// observe adjusts p.cpus to the last interval's demand, in CPUs. If spare is set, observe adds one CPU to the demand.
func (p *parallelism) observe(demand float64, spare bool) {
	if spare {
		demand++
	}
	half := (p.cpus + 1) / 2
	p.calm++
	switch {
	case demand > busyLoad*float64(p.cpus):
		p.cpus, p.calm = min(2*p.cpus, p.limit), 0
	case demand > calmLoad*float64(half):
		p.calm = 0
	case p.calm == calmIntervals:
		p.cpus, p.calm = half, 0
	}
}

// tryFewer halves p.cpus if the CPU time alone has fitted half of them for a while. used is the last interval's CPU time, in CPUs.
//
// More CPUs mean more thread wakeups, and on a shared machine each wakeup waits for a core. Those waits count as demand, so after one busy
// interval they could keep p.cpus raised for good. If the process does need the CPUs, observe restores them after the next interval.
func (p *parallelism) tryFewer(used float64, spare bool) {
	half := (p.cpus + 1) / 2
	p.light++
	switch {
	case half == p.cpus || (spare && half == 1) || used > calmLoad*float64(half):
		p.light = 0
	case p.light == trialAfter:
		p.cpus, p.calm, p.light = half, 0, 0
	}
}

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
	p := parallelism{cpus: runtime.GOMAXPROCS(0), limit: runtime.GOMAXPROCS(0)}
	meter := demandMeter{tasks: os.DirFS("/proc/self/task")}
	used, err := readUsage()
	for at := time.Now(); err == nil; {
		if !wait.On(ctx, tick.Next(loadInterval)) {
			return nil
		}
		if p.cpus == p.limit { // reread Go's default GOMAXPROCS, which follows the cgroup's CPU limit
			p.limit = runtime.GOMAXPROCS(0)
			p.cpus = p.limit
		}
		usedBefore, before, cpusBefore := used, at, p.cpus
		used, err = readUsage()
		at = time.Now()
		cpu, interval := used.cpu-usedBefore.cpu, at.Sub(before)
		load := cpu.Seconds() / interval.Seconds()
		spare := needsSpareCPU(load, used.blocksRead > usedBefore.blocksRead, scannedBytes)
		p.observe(meter.demand(cpu, interval), spare)
		p.tryFewer(load, spare)
		switch {
		case p.cpus == cpusBefore:
		case p.cpus < p.limit:
			runtime.GOMAXPROCS(p.cpus)
		default:
			runtime.SetDefaultGOMAXPROCS()
		}
	}
	return err
}

// needsSpareCPU reports whether a single CPU would make messages wait, however low the load is. A disk read blocks the CPU. So does a garbage
// collection, during which Go polls the network only every 10 ms. With a large heap, that delays confirms by hundreds of milliseconds.
func needsSpareCPU(load float64, diskReads bool, scanned func() uint64) bool {
	return diskReads || (load >= idleLoad && scanned() >= largeHeap)
}

// scannedBytes returns the size of the objects and stacks that a garbage collection must scan. Message bodies are not among them.
func scannedBytes() uint64 {
	sample := []metrics.Sample{{Name: "/gc/scan/total:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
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

// threadTimes holds how long a thread has run, and how long it has waited for a CPU.
type threadTimes struct{ running, waiting time.Duration }

// readThreadTimes returns the times of a process's threads, by thread ID. tasks is Linux's /proc/<pid>/task. The result is empty if the
// system does not report the times.
func readThreadTimes(tasks fs.FS) map[string]threadTimes {
	threads, err := fs.ReadDir(tasks, ".")
	if err != nil {
		return nil
	}
	times := make(map[string]threadTimes, len(threads))
	for _, thread := range threads {
		text, err := fs.ReadFile(tasks, thread.Name()+"/schedstat")
		if err != nil {
			continue // the thread may have exited
		}
		var t threadTimes
		if _, err := fmt.Sscan(string(text), &t.running, &t.waiting); err != nil {
			return nil
		}
		times[thread.Name()] = t
	}
	return times
}

// runQueueTime returns how long the busy threads waited for a CPU between two readings. A thread is busy if it ran at least a third as long
// as the busiest one. That excludes Go's monitor thread, which waits after each of its many wakeups without delaying any work.
func runQueueTime(before, after map[string]threadTimes) (total time.Duration) {
	var longest time.Duration
	for id, t := range after {
		longest = max(longest, t.running-before[id].running)
	}
	for id, t := range after {
		if was, known := before[id]; known && t.running-was.running >= longest/3 {
			total += max(0, t.waiting-was.waiting)
		}
	}
	return total
}

// idleLoad is the load, in CPUs, below which the process counts as idle. An idle process does not call readThreadTimes, because the call would
// be a large part of its work.
const idleLoad = 0.05

// A reading opens one file per thread. After measuring a demand below lightLoad, the meter skips restIntervals readings, unless the CPU
// time alone reaches lightLoad.
const (
	lightLoad     = busyLoad / 2
	restIntervals = 8
)

// demandMeter measures how many CPUs a process wants.
type demandMeter struct {
	tasks   fs.FS
	threads map[string]threadTimes // the reading at the end of the previous interval; nil if there was none
	rest    int                    // number of readings still to skip
}

// demand returns the number of CPUs needed during an interval. It counts both CPU time and time spent waiting for a CPU.
func (m *demandMeter) demand(used, interval time.Duration) float64 {
	before, load := m.threads, used.Seconds()/interval.Seconds()
	m.threads = nil
	if load < idleLoad || (load < lightLoad && m.rest > 0) {
		m.rest = max(m.rest-1, 0)
		return load
	}
	m.threads, m.rest = readThreadTimes(m.tasks), 0
	demand := (used + runQueueTime(before, m.threads)).Seconds() / interval.Seconds()
	if before != nil && demand < lightLoad {
		m.rest = restIntervals
	}
	return demand
}
