package cluster

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// ticksPerSecond is USER_HZ, the tick rate of the times in /proc/<pid>/stat. It is 100 on every Linux system.
const ticksPerSecond = 100

// Usage is the resource usage of a node's processes.
type Usage struct {
	CPU time.Duration
	RSS int64 // bytes
}

// usage sums the resource usage of all processes in the Unix session of pid.
func usage(pid int) (Usage, error) {
	u, err := usageOf(pid)
	if err != nil {
		return Usage{}, err
	}
	for _, other := range session(pid) {
		if o, err := usageOf(other); err == nil { // the process may have exited
			u.CPU += o.CPU
			u.RSS += o.RSS
		}
	}
	return u, nil
}

func usageOf(pid int) (Usage, error) {
	f, err := stat(pid)
	if err != nil {
		return Usage{}, err
	}
	user, err1 := strconv.ParseInt(f[11], 10, 64) // utime, field 14 of proc(5)
	system, err2 := strconv.ParseInt(f[12], 10, 64)
	pages, err3 := strconv.ParseInt(f[21], 10, 64)
	if err1 != nil || err2 != nil || err3 != nil {
		return Usage{}, fmt.Errorf("process %d: unreadable stat", pid)
	}
	return Usage{
		CPU: time.Duration(user+system) * time.Second / ticksPerSecond,
		RSS: pages * int64(os.Getpagesize()),
	}, nil
}

// OwnMemory returns the anonymous RSS of the node's process. It excludes file-backed pages, which the kernel can reclaim.
func (n *Node) OwnMemory() (bytes int64, err error) { return n.memory("RssAnon") }

// Resident returns the RSS of the node's process: OwnMemory plus the pages of the binary and mapped files.
func (n *Node) Resident() (bytes int64, err error) { return n.memory("VmRSS") }

// memory reads a field of /proc/<pid>/status.
func (n *Node) memory(field string) (bytes int64, err error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	if err != nil {
		return 0, fmt.Errorf("memory of %s: %w", n.Name, err)
	}
	_, after, _ := strings.Cut(string(status), "\n"+field+":")
	if _, err := fmt.Sscanf(after, "%d kB", &bytes); err != nil {
		return 0, fmt.Errorf("memory of %s: %w", n.Name, err)
	}
	return bytes << 10, nil
}

// Written returns the bytes that the node's process has written to storage.
func (n *Node) Written() (bytes int64, err error) {
	counters, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", n.PID()))
	if err != nil {
		return 0, fmt.Errorf("disk writes of %s: %w", n.Name, err)
	}
	_, after, _ := strings.Cut(string(counters), "\nwrite_bytes:")
	if _, err := fmt.Sscan(after, &bytes); err != nil {
		return 0, fmt.Errorf("disk writes of %s: %w", n.Name, err)
	}
	return bytes, nil
}

// stat returns the fields of /proc/<pid>/stat from field 3 on. It skips past field 2, the program name, which may contain spaces.
func stat(pid int) ([]string, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return nil, fmt.Errorf("process %d: %w", pid, err)
	}
	_, rest, _ := strings.Cut(string(b), ") ")
	f := strings.Fields(rest)
	if len(f) < 22 {
		return nil, fmt.Errorf("process %d: unreadable stat", pid)
	}
	return f, nil
}

// session returns the PIDs of the other processes in the Unix session whose leader has the given PID.
func session(leader int) []int {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil
	}
	var pids []int
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || pid == leader {
			continue
		}
		if f, err := stat(pid); err == nil && f[3] == strconv.Itoa(leader) {
			pids = append(pids, pid)
		}
	}
	return pids
}
