// Package kubernetes runs what docs/operate/deploying.md tells users of Kubernetes to do, on a real one.
//
// The script cluster starts it, three machines and all, in namespaces of its own, and the tests in them.
package kubernetes

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// programs is where `make kubernetes` puts those of Kubernetes.
const programs = "../../bin/kubernetes/bin"

var required = flag.Bool("cluster", false, "fail where no Kubernetes can run, instead of leaving the tests out")

// impossible says why there is no cluster.
var impossible error

func TestMain(m *testing.M) {
	flag.Parse()
	if os.Getenv("CLUSTER") == "" {
		if impossible = possible(); impossible == nil {
			os.Exit(beside())
		}
	}
	os.Exit(m.Run())
}

// possible tries what the machine must allow.
func possible() error {
	for _, program := range []string{programs + "/kubelet", "containerd", "dockerd", "docker-registry"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("make deps kubernetes has not been run: %w", err)
		}
	}
	const needs = "mount -t tmpfs tmpfs /run && ip link add type veth && ip link add type bridge && iptables -t nat -L -n"
	if out, err := exec.Command("unshare", "--mount", "--net", "--pid", "--fork", "--mount-proc", "sh", "-ec", needs).CombinedOutput(); err != nil {
		return fmt.Errorf("this machine does not allow it: %w: %s", err, out)
	}
	return nil
}

// beside runs this program once more, beside a cluster, and returns how it ended.
func beside() int {
	runtime.LockOSThread() // with it ends who is told to end with its parent
	cmd := exec.Command("./cluster", os.Args...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// cluster leaves the test out where there is none.
func cluster(t *testing.T) {
	t.Helper()
	switch {
	case impossible == nil:
	case *required:
		t.Fatal(impossible)
	default:
		t.Skip("no Kubernetes can run: ", strings.TrimSpace(impossible.Error()))
	}
}
