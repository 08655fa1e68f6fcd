package main

import (
	"fmt"
	"io/fs"
	"time"
)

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

// demandMeter measures how many CPUs a process wants.
type demandMeter struct {
	tasks   fs.FS
	threads map[string]threadTimes // the reading at the end of the previous interval; nil if there was none
}

// demand returns the number of CPUs needed during an interval. It counts both CPU time and time spent waiting for a CPU.
func (m *demandMeter) demand(used, interval time.Duration) float64 {
	before := m.threads
	m.threads = nil
	if used.Seconds() >= idleLoad*interval.Seconds() {
		m.threads = readThreadTimes(m.tasks)
	}
	return (used + runQueueTime(before, m.threads)).Seconds() / interval.Seconds()
}
