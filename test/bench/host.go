//go:build linux

package bench

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	clockTick        = 10 * time.Millisecond // the unit of the times in /proc
	kernelThreadFlag = 0x00200000            // PF_KTHREAD
)

// hostTimes are the machine's cumulative times at one moment.
type hostTimes struct {
	at    time.Time
	steal time.Duration // of all cores
	// others is the CPU time of all processes, except this one and the measured clusters. It leaves out kernel threads, which mostly
	// write to the disk for the measured broker.
	others time.Duration
}

// readHost reads the machine's times. measured is the CPU time of the measured clusters.
func readHost(measured time.Duration) (hostTimes, error) {
	h := hostTimes{at: time.Now(), others: -measured}
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return h, err
	}
	if h.steal, err = parseSteal(string(stat)); err != nil {
		return h, err
	}
	paths, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		return h, err
	}
	self := fmt.Sprintf("/proc/%d/stat", os.Getpid())
	for _, path := range paths {
		stat, err := os.ReadFile(path)
		if path == self || errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ESRCH) || errors.Is(err, os.ErrPermission) {
			continue // this process, or one that has exited or is hidden
		} else if err != nil {
			return h, err
		}
		cpu, err := parseProcessCPU(string(stat))
		if err != nil {
			return h, fmt.Errorf("%s: %w", path, err)
		}
		h.others += cpu
	}
	return h, nil
}

// parseSteal returns the steal time in the text of /proc/stat.
func parseSteal(stat string) (time.Duration, error) {
	line, _, _ := strings.Cut(stat, "\n")
	ticks, err := sumFields(strings.Fields(line), 8)
	return time.Duration(ticks) * clockTick, err
}

// parseProcessCPU returns the CPU time in the text of /proc/PID/stat, or 0 for a kernel thread. The time includes the children that have
// exited, so a sum over all processes also counts short-lived ones.
func parseProcessCPU(stat string) (time.Duration, error) {
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:]) // the name before them may contain spaces
	flags, err := sumFields(fields, 6)
	if err != nil || flags&kernelThreadFlag != 0 {
		return 0, err
	}
	ticks, err := sumFields(fields, 11, 12, 13, 14)
	return time.Duration(ticks) * clockTick, err
}

func sumFields(fields []string, indexes ...int) (sum int64, err error) {
	for _, i := range indexes {
		if i >= len(fields) {
			return 0, fmt.Errorf("expected more than %d fields in %q", i, fields)
		}
		n, err := strconv.ParseInt(fields[i], 10, 64)
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

// since returns the foreign load between an earlier reading and h.
func (h hostTimes) since(earlier hostTimes) foreignLoad {
	capacity := float64(h.at.Sub(earlier.at)) * float64(runtime.NumCPU())
	return foreignLoad{steal: float64(h.steal-earlier.steal) / capacity, others: max(0, float64(h.others-earlier.others)/capacity)}
}
