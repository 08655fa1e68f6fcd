package cluster

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// Meter reads the resource use of a running cluster. Unlike Set.Usage, it has nanosecond resolution and is cheap enough to poll. It ignores
// processes started after the Meter was created.
type Meter struct {
	pids [][]int // process IDs, grouped by node
}

// Meter returns a Meter for the current processes of every node.
func (s *Set) Meter() Meter {
	var m Meter
	for _, n := range s.Nodes {
		m.pids = append(m.pids, append(session(n.PID()), n.PID()))
	}
	return m
}

// CPU returns the user and system time of all nodes, including threads that have exited.
func (m Meter) CPU() (time.Duration, error) {
	var sum time.Duration
	for _, pids := range m.pids {
		for _, pid := range pids {
			var t unix.Timespec
			clock := int32(^pid<<3 | 2) // the ID that clock_getcpuclockid(3) returns on Linux
			if err := unix.ClockGettime(clock, &t); err != nil {
				return 0, fmt.Errorf("read the CPU clock of process %d, which may have exited: %w", pid, err)
			}
			sum += time.Duration(t.Nano())
		}
	}
	return sum, nil
}

// RSS returns the resident memory of each node in bytes.
func (m Meter) RSS() ([]int64, error) {
	nodes := make([]int64, len(m.pids))
	for i, pids := range m.pids {
		for _, pid := range pids {
			u, err := usageOf(pid)
			if err != nil {
				return nil, err
			}
			nodes[i] += u.RSS
		}
	}
	return nodes, nil
}
