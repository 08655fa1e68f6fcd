package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
)

// Binary returns the path of the executable under test: $WARREN_BIN if set, or else a build of this tree.
var Binary = sync.OnceValues(func() (string, error) {
	if bin := os.Getenv("WARREN_BIN"); bin != "" {
		return bin, nil
	}
	return build("warren")
})

// build compiles the warren binary as bin/test/name, with extra go build arguments. It inherits GOFLAGS and CGO_ENABLED, so it reuses the
// packages that were compiled for the test. Test processes take turns, and all but the first find the binary up to date.
func build(name string, args ...string) (bin string, err error) {
	root, err := Root()
	if err != nil {
		return "", err
	}
	if err := dependOnSources(root); err != nil {
		return "", err
	}
	bin = filepath.Join(root, "bin", "test", name)
	lock, err := lockFile(bin + ".lock")
	if err != nil {
		return "", fmt.Errorf("build of %s: %w", name, err)
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	cmd := exec.Command("go", slices.Concat([]string{"build", "-buildvcs=false", "-o", bin}, args, []string{"./cmd/warren"})...)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build of %s: %w\n%s", name, err, out)
	}
	return bin, nil
}

// dependOnSources lists the directories that the binary is built from. go test records which directories a test has listed, and discards
// its cached result when a file in one of them changes. It does not see what a child process reads.
func dependOnSources(root string) error {
	for _, name := range []string{"broker", "cluster", "cmd", "internal", "proto"} {
		if err := filepath.WalkDir(filepath.Join(root, name), func(_ string, _ fs.DirEntry, err error) error { return err }); err != nil {
			return fmt.Errorf("list the sources: %w", err)
		}
	}
	return nil
}

// lockFile creates a file and waits for an exclusive lock on it. Closing the file releases the lock.
func lockFile(name string) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(name, os.O_RDONLY|os.O_CREATE, 0o644)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", name, err), f.Close())
	}
	return f, nil
}
