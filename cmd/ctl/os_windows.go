package ctl

import (
	"os"

	"github.com/warrenmq/warren/cmd/control"
)

// configuredDataDir returns "" because no node runs on Windows.
func configuredDataDir() string { return "" }

func dataDirInUse(string) (bool, error) { return false, nil }

func configuredPlugins() ([]string, []control.Setting) { return nil, nil }

// terminalSize treats every file as a non-terminal, because some Windows consoles do not interpret escape sequences.
func terminalSize(*os.File) (columns, lines int, ok bool) { return 0, 0, false }

func processExists(pid int) bool {
	p, err := os.FindProcess(pid)
	return err == nil && p.Release() == nil
}
