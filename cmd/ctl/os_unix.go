//go:build unix

package ctl

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"github.com/warrenmq/warren/cmd/config"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/datadir"
)

// configuredDataDir returns the data directory that `warren server` would use on this machine, or "" if it is unknown.
func configuredDataDir() string { return config.OfLocalServer(config.Machine()).Node.DataDir }

func dataDirInUse(dir string) (bool, error) { return datadir.InUse(dir) }

// configuredPlugins returns the plugins enabled by the local configuration files and environment variables.
func configuredPlugins() ([]string, []control.Setting) {
	s := config.OfLocalServer(config.Machine())
	return s.Node.Protocols.Configured(), s.Effective()
}

// terminalSize returns the size of f if it is a terminal.
func terminalSize(f *os.File) (columns, lines int, ok bool) {
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0, 0, false
	}
	return int(size.Col), int(size.Row), true
}

func processExists(pid int) bool { return !errors.Is(unix.Kill(pid, 0), unix.ESRCH) }
