//go:build long

// Package kubernetes runs the Kubernetes instructions in docs/operate/deploying.md on a real cluster. It also checks what RabbitMQ's cluster
// operator requires of the image with a shell.
//
// The script named "cluster" starts three Kubernetes nodes in Linux namespaces and runs the tests there.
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

// programs is where `make kubernetes` installs the Kubernetes binaries.
const programs = "../../bin/kubernetes/bin"

var required = flag.Bool("cluster", false, "fail where no Kubernetes can run, instead of leaving the tests out")

// impossible is the reason why this machine cannot run a Kubernetes cluster, or nil if it can.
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

// possible checks that this machine can run the cluster.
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

// beside starts a new Kubernetes cluster and re-executes the test binary against it. It returns the binary's exit code.
func beside() int {
	runtime.LockOSThread() // keep this thread alive, because Pdeathsig fires when the parent thread exits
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

// cluster skips the test if no cluster is available.
func cluster(t *testing.T) {
	t.Helper()
	switch {
	case impossible == nil:
	case *required:
		t.Fatal(impossible)
	default:
		t.Skip("cannot run Kubernetes: ", strings.TrimSpace(impossible.Error()))
	}
}
