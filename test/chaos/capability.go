package chaos

import (
	"debug/buildinfo"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/warrenmq/warren/test/chaos/testbed"
)

// capability is what a kind of fault needs from the machine or from the program under test.
type capability int

const (
	basics capability = iota // see testbed.Supported
	clockFaults
	packetSelection
	cpuQuotas
	diskThrottling
	hostNames
)

// check returns the reason why the capability is missing, or nil.
func (c capability) check(program string) error {
	switch c {
	case clockFaults:
		return checkClockFaults(program)
	case packetSelection:
		return testbed.CanSelectPackets()
	case cpuQuotas:
		return testbed.CanLimitCPU()
	case diskThrottling:
		return testbed.CanThrottleDisk()
	case hostNames:
		return testbed.CanServeNames()
	}
	return nil
}

func checkClockFaults(program string) error {
	info, err := buildinfo.ReadFile(program)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool { return s.Key == "-tags" && strings.Contains(s.Value, "clockfault") }) {
		return fmt.Errorf("%s was not built with -tags clockfault", program)
	}
	return nil
}

// injectable returns the selected kinds that can be injected, and a reason for each of the others. A kind that was selected by its own name
// is never skipped: it causes an error instead.
func injectable(selection []string, check func(capability) error) (names, skipped []string, err error) {
	kinds, err := selectFaults(selection)
	for _, k := range kinds {
		switch missing := check(k.needs); {
		case missing == nil:
			names = append(names, k.name)
		case slices.Contains(selection, k.name):
			return nil, nil, fmt.Errorf("%w with the fault %s: %w", testbed.ErrUnsupported, k.name, missing)
		default:
			skipped = append(skipped, fmt.Sprintf("%s: %v", k.name, missing))
		}
	}
	return names, skipped, err
}
