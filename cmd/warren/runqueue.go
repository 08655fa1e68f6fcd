package main

import (
	"fmt"
	"io/fs"
	"time"
)

// runQueueTime returns the total time that a process's threads have waited for a CPU. tasks is Linux's /proc/<pid>/task. ok is false if the
// system does not report the time.
func runQueueTime(tasks fs.FS) (total time.Duration, ok bool) {
	threads, err := fs.ReadDir(tasks, ".")
	if err != nil {
		return 0, false
	}
	for _, thread := range threads {
		text, err := fs.ReadFile(tasks, thread.Name()+"/schedstat")
		if err != nil {
			continue // the thread may have exited
		}
		var running, waiting time.Duration
		if _, err := fmt.Sscan(string(text), &running, &waiting); err != nil {
			return 0, false
		}
		total, ok = total+waiting, true
	}
	return total, ok
}

// idleLoad is the load, in CPUs, below which the process counts as idle. An idle process does not call runQueueTime, because the call would
// be a large part of its work.
const idleLoad = 0.05

// demandMeter measures how many CPUs a process wants.
type demandMeter struct {
	tasks  fs.FS
	waited time.Duration // the result of runQueueTime at the end of the previous interval
	known  bool          // waited is valid
}

// demand returns the number of CPUs needed during an interval. It counts both CPU time and time spent waiting for a CPU.
func (m *demandMeter) demand(used, interval time.Duration) float64 {
	before := *m
	m.known = false
	if used.Seconds() >= idleLoad*interval.Seconds() {
		m.waited, m.known = runQueueTime(m.tasks)
	}
	if before.known && m.known {
		used += max(0, m.waited-before.waited)
	}
	return used.Seconds() / interval.Seconds()
}
