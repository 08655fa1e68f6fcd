package testbed

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// Fault is an injected fault that stays until it is repaired.
type Fault struct {
	// Count returns how often the fault has affected a node, and Unit says what it counts.
	Count  func() (int, error)
	Unit   string
	Repair func() error
}

// Effect describes what the fault has done so far. A fault without an effect is an error, because it has tested nothing.
func (f Fault) Effect() (string, error) {
	count, err := f.Count()
	if err != nil {
		return "", fmt.Errorf("count the %s: %w", f.Unit, err)
	}
	if count == 0 {
		return "", fmt.Errorf("the fault had no effect: 0 %s", f.Unit)
	}
	return fmt.Sprintf("%d %s", count, f.Unit), nil
}

// FreezeDisk is Disk.Freeze as a Fault.
func (n *Node) FreezeDisk() (Fault, error) {
	return Fault{Unit: "blocked threads", Count: n.blockedThreads, Repair: n.Disk.Thaw}, n.Disk.Freeze()
}

// blockedThreads counts the threads in uninterruptible sleep.
func (n *Node) blockedThreads() (count int, err error) {
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", n.process.cmd.Process.Pid))
	for _, thread := range threads {
		// A thread whose status cannot be read has exited.
		if status, err := os.ReadFile(thread); err == nil && strings.Contains(string(status), "\nState:\tD") {
			count++
		}
	}
	return count, err
}

// ChangeAddresses is Node.ChangeAddress as a Fault. The new addresses stay after the repair.
func (t *Testbed) ChangeAddresses(nodes ...int) (Fault, error) {
	broken := 0
	for _, id := range nodes {
		n := t.Nodes[id-1]
		sockets, err := output("", "nsenter", "--net="+n.netns, "ss", "-Htn", "state", "established")
		if err != nil {
			return Fault{}, err
		}
		broken += strings.Count(sockets, n.clusterIP().String())
		if err := n.ChangeAddress(); err != nil {
			return Fault{}, err
		}
	}
	return Fault{Unit: "sockets without their address", Count: func() (int, error) { return broken, nil }, Repair: func() error { return nil }}, nil
}

// sumCounters adds up the numbers that the pattern's first group matches.
func sumCounters(pattern *regexp.Regexp, text string) (sum int, err error) {
	for _, match := range pattern.FindAllStringSubmatch(text, -1) {
		count, err := strconv.Atoi(match[1])
		if err != nil {
			return 0, err
		}
		sum += count
	}
	return sum, nil
}
