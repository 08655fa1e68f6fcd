//go:build linux

package cloud

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"syscall"
)

const (
	namespaceLink = "/proc/self/ns/net"
	// outerVariable names the network namespace that Isolate left.
	outerVariable = "BENCH_OUTER_NETNS"
)

// Isolate restarts the program, with the same arguments, in a private network namespace that has only a loopback interface.
// It returns nil only in the restarted program.
func Isolate() error {
	if isolated() {
		return ip("link set lo up")
	}
	outer, err := os.Readlink(namespaceLink)
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	args := []string{"--net"}
	if os.Geteuid() != 0 {
		args = append(args, "--map-current-user", "--keep-caps")
	}
	probe := exec.Command("unshare", append(args, "true")...)
	if out, err := probe.CombinedOutput(); err != nil {
		return fmt.Errorf("create a network namespace: %w: %s", err, out)
	}
	if err := os.Setenv(outerVariable, outer); err != nil {
		return err
	}
	return syscall.Exec(probe.Path, slices.Concat([]string{"unshare"}, args, []string{self}, os.Args[1:]), os.Environ())
}

func isolated() bool {
	outer := os.Getenv(outerVariable)
	current, err := os.Readlink(namespaceLink)
	return err == nil && outer != "" && outer != current
}
