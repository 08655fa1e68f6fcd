//go:build system

package testbed

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/internal/wait"
)

const hangLimit = 2 * time.Minute

func peerAddress(n *Node) string { return n.clusterIP().String() + ":" + PeerPort }

func eventually(t *testing.T, try func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hangLimit)
	defer cancel()
	must(t, wait.Poll(ctx, 10*time.Millisecond, try))
}

func awaitEffect(t *testing.T, f Fault) {
	t.Helper()
	eventually(t, func() error { _, err := f.Effect(); return err })
}

// connectPeers returns both ends of a connection from n1 to n2.
func connectPeers(t *testing.T, bed *Testbed) (from, to net.Conn) {
	var l net.Listener
	address := peerAddress(bed.Nodes[1])
	must(t, inside(bed.Nodes[1], func() (err error) { l, err = net.Listen("tcp", address); return err }))
	defer l.Close()
	must(t, inside(bed.Nodes[0], func() (err error) { from, err = net.Dial("tcp", address); return err }))
	to, err := l.Accept()
	must(t, err)
	must(t, to.SetDeadline(time.Now().Add(hangLimit)))
	t.Cleanup(func() { must(t, errors.Join(from.Close(), to.Close())) })
	return from, to
}

func TestFirewallSelectsPacketsBySize(t *testing.T) {
	isolated(t, func(bed *Testbed) {
		for _, test := range []struct {
			above, sent int
			blocked     bool
		}{{1400, 1300, false}, {8500, 8000, false}, {mtu, 30000, false}, {1400, 1401, true}, {8500, 12000, true}} {
			from, to := connectPeers(t, bed)
			fault, err := bed.BlockPackets(Block{From: 1, To: 2, AboveBytes: test.above})
			must(t, err)
			_, err = from.Write(make([]byte, test.sent))
			must(t, err)
			if test.blocked {
				awaitEffect(t, fault)
				must(t, fault.Repair())
			}
			_, err = io.ReadFull(to, make([]byte, test.sent))
			must(t, err)
			if effect, err := fault.Effect(); err == nil {
				t.Errorf("%+v: %s, want none", test, effect)
			}
		}
	}, CanSelectPackets)
}

func TestNamesFollowAddressesWhileTheFirstNameServerIsSilent(t *testing.T) {
	isolated(t, func(bed *Testbed) {
		must(t, bed.startNameServers(os.Getenv(scratchVariable)))
		connectPeers(t, bed)
		changed, err := bed.ChangeAddresses(2)
		must(t, err)
		awaitEffect(t, changed)
		connectPeers(t, bed)
		silent, err := bed.DelayNameServer(Silent)
		must(t, err)
		var got []string
		eventually(t, func() (err error) {
			got, err = (&net.Resolver{PreferGo: true}).LookupHost(t.Context(), hostName(2))
			return err
		})
		if want := []string{"10.78.1.2"}; !slices.Equal(got, want) {
			t.Errorf("n2 resolves to %v, want %v", got, want)
		}
		awaitEffect(t, silent)
	}, CanServeNames)
}

// startWriter runs a process that keeps writing to the disk of n1, in place of Warren.
func startWriter(t *testing.T, bed *Testbed) *Node {
	n := bed.Nodes[0]
	n.binary += ".sh"
	script := fmt.Sprintf("#!/bin/sh\nexec dd if=/dev/zero of=%s/file bs=1 oflag=dsync\n", n.Disk.dir)
	must(t, errors.Join(os.WriteFile(n.binary, []byte(script), 0o700), n.Start()))
	return n
}

// testLimit injects a fault twice. It repairs the first, and leaves the second to the cleanup process.
func testLimit(t *testing.T, supported func() error, inject func(*Node) (Fault, error)) {
	var dirs []string
	isolated(t, func(bed *Testbed) {
		n := startWriter(t, bed)
		dirs = n.cgroupDirs()
		fault, err := inject(n)
		must(t, err)
		awaitEffect(t, fault)
		must(t, fault.Repair())
		_, err = inject(n)
		must(t, err)
	}, supported)
	for _, dir := range dirs {
		if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the cgroup %s remains; stat returned %v", dir, err)
		}
	}
}

func TestCPUQuotaTakesEffectAndLeavesNoCgroup(t *testing.T) {
	testLimit(t, CanLimitCPU, func(n *Node) (Fault, error) { return n.LimitCPU(1) })
}

func TestDiskThrottleTakesEffectAndLeavesNoCgroup(t *testing.T) {
	testLimit(t, CanThrottleDisk, func(n *Node) (Fault, error) { return n.ThrottleDisk(10) })
}

func TestCgroupIsLocatedInBothVersions(t *testing.T) {
	for memberships, want := range map[string]cgroup{
		"3:cpuset:/\n2:cpu,cpuacct:/job\n0::/other\n": {cpuTime.v1, "/sys/fs/cgroup/cpu/job/x", "/sys/fs/cgroup/cpu/job"},
		"0::/user.slice/job\n":                        {cpuTime.v2, "/sys/fs/cgroup/x", "/sys/fs/cgroup/user.slice/job"},
		"3:cpuset:/\n":                                {},
	} {
		if got, err := cpuTime.locateIn(memberships, "x"); got != want || (err != nil) != (want == cgroup{}) {
			t.Errorf("%q: got %+v, %v, want %+v", memberships, got, err, want)
		}
	}
}
