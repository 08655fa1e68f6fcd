package testbed

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
)

const cgroupMount = "/sys/fs/cgroup"

// controller describes one cgroup controller in one version of cgroups.
type controller struct {
	hierarchy              string // empty in version 2
	limitFile, limitFormat string
	counterFile            string
	counter                *regexp.Regexp
}

// resource holds the controllers of a resource in cgroups version 1 and 2.
type resource struct{ v1, v2 controller }

var (
	throttledPeriods = regexp.MustCompile(`nr_throttled (\d+)`)

	cpuTime = resource{
		controller{"cpu", "cpu.cfs_quota_us", "%d", "cpu.stat", throttledPeriods},
		controller{"", "cpu.max", "%d", "cpu.stat", throttledPeriods},
	}
	diskWrites = resource{
		controller{"blkio", "blkio.throttle.write_iops_device", "%s %d", "blkio.throttle.io_serviced", regexp.MustCompile(`Write (\d+)`)},
		controller{"", "io.max", "%s wiops=%d", "io.stat", regexp.MustCompile(`wios=(\d+)`)},
	}
)

// cgroup limits one resource of one node.
type cgroup struct {
	controller
	dir    string
	origin string // the cgroup of this process, in which the nodes start
}

func newCgroupName() string { return "warren-chaos-" + rand.Text() }

// locate returns the cgroup with the given name, without creating it.
func (r resource) locate(name string) (cgroup, error) {
	memberships, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return cgroup{}, err
	}
	return r.locateIn(string(memberships), name)
}

func (r resource) locateIn(memberships, name string) (g cgroup, err error) {
	for line := range strings.Lines(memberships) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, path, _ := strings.Cut(rest, ":")
		if slices.Contains(strings.Split(controllers, ","), r.v1.hierarchy) {
			origin := filepath.Join(cgroupMount, r.v1.hierarchy, path)
			return cgroup{r.v1, filepath.Join(origin, name), origin}, nil
		}
		if controllers == "" { // in version 2, only the root can have both processes and children with limits
			g = cgroup{r.v2, filepath.Join(cgroupMount, name), filepath.Join(cgroupMount, path)}
		}
	}
	if g.dir == "" {
		return g, fmt.Errorf("the cgroup controller %s is not mounted", r.v1.hierarchy)
	}
	return g, nil
}

func (r resource) supported() error {
	g, err := r.locate(newCgroupName())
	if err != nil {
		return err
	}
	if err := os.Mkdir(g.dir, 0o755); err != nil {
		return fmt.Errorf("create a cgroup: %w", err)
	}
	if _, err = os.Stat(filepath.Join(g.dir, g.limitFile)); err != nil {
		err = fmt.Errorf("the cgroup controller is not enabled: %w", err)
	}
	return errors.Join(err, os.Remove(g.dir))
}

// CanLimitCPU returns nil if this machine supports LimitCPU.
func CanLimitCPU() error { return cpuTime.supported() }

// CanThrottleDisk returns nil if this machine supports ThrottleDisk.
func CanThrottleDisk() error { return diskWrites.supported() }

// LimitCPU gives the running process a quota, in percent of one core. The kernel's minimum is 1.
func (n *Node) LimitCPU(percent float64) (Fault, error) {
	const periodMicroseconds = 100_000 // the kernel's default
	return n.limit(cpuTime, "throttled CPU periods", int(percent*periodMicroseconds/100))
}

// ThrottleDisk limits the writes per second of the running process.
func (n *Node) ThrottleDisk(iops int) (Fault, error) {
	device, err := n.Disk.device()
	if err != nil {
		return Fault{}, err
	}
	return n.limit(diskWrites, "throttled writes", device, iops)
}

func (n *Node) limit(r resource, unit string, limit ...any) (Fault, error) {
	g, err := r.locate(n.cgroupName)
	if err != nil {
		return Fault{}, err
	}
	if err := os.Mkdir(g.dir, 0o755); err != nil {
		return Fault{}, err
	}
	err = os.WriteFile(filepath.Join(g.dir, g.limitFile), fmt.Appendf(nil, g.limitFormat, limit...), 0o644)
	if err == nil {
		err = n.moveToCgroup(g.dir)
	}
	if err != nil {
		return Fault{}, errors.Join(err, os.Remove(g.dir))
	}
	return Fault{Unit: unit, Count: g.count, Repair: func() error { return errors.Join(n.moveToCgroup(g.origin), os.Remove(g.dir)) }}, nil
}

// moveToCgroup does nothing if the process has exited.
func (n *Node) moveToCgroup(dir string) error {
	if !n.Running() {
		return nil
	}
	err := os.WriteFile(filepath.Join(dir, "cgroup.procs"), fmt.Append(nil, n.process.cmd.Process.Pid), 0o644)
	if errors.Is(err, syscall.ESRCH) {
		return nil
	}
	return err
}

func (g cgroup) count() (int, error) {
	text, err := os.ReadFile(filepath.Join(g.dir, g.counterFile))
	if err != nil {
		return 0, err
	}
	return sumCounters(g.counter, string(text))
}

// cgroupDirs returns the cgroups that faults can create for the node.
func (n *Node) cgroupDirs() (dirs []string) {
	for _, r := range []resource{cpuTime, diskWrites} {
		if g, err := r.locate(n.cgroupName); err == nil {
			dirs = append(dirs, g.dir)
		}
	}
	return dirs
}
