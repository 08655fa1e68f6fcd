//go:build !linux

package testbed

import (
	"os"
	"os/exec"
	"syscall"
)

// Isolate does nothing on this system, which Supported rejects.
func Isolate(*exec.Cmd) {}

func killedWithParent() *syscall.SysProcAttr { return nil }

// Allocate is not supported on this system.
func Allocate(*os.File, int64, int64) error { return ErrUnsupported }
