package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Confine makes each node start in its own cgroup with a memory limit and no swap. Close removes the cgroups. After an error, no node is
// confined.
//
// The parent cgroup is $WARREN_TEST_CGROUP if set, and otherwise this process's cgroup. With cgroup v2, the parent must have "memory" in
// cgroup.subtree_control. For that, the parent usually has to be delegated and contain no processes.
func (w *Warren) Confine(bytes int64) error {
	parent := os.Getenv("WARREN_TEST_CGROUP")
	if parent == "" {
		own, err := os.ReadFile("/proc/self/cgroup")
		if err != nil {
			return err
		}
		parent = memoryCgroup(string(own))
	}
	var dirs []string
	for _, n := range w.Nodes {
		dir := filepath.Join(parent, filepath.Base(w.Dir)+"-"+n.Name)
		if err := os.Mkdir(dir, 0o755); err != nil {
			return fmt.Errorf("create a cgroup: %w", err)
		}
		w.after = append(w.after, func() error { return errors.Join(n.Kill(), os.Remove(dir)) })
		if err := limitCgroup(dir, bytes); err != nil {
			return fmt.Errorf("limit the memory of a cgroup: %w", err)
		}
		dirs = append(dirs, dir)
	}
	for i, n := range w.Nodes {
		n.argv = append([]string{"sh", "-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, dirs[i]}, n.argv...)
	}
	return nil
}

// memoryCgroup parses the contents of /proc/<pid>/cgroup and returns the memory cgroup's directory.
func memoryCgroup(text string) string {
	root := "/sys/fs/cgroup/memory"
	_, rest, v1 := strings.Cut(text, ":memory:")
	if !v1 {
		root = "/sys/fs/cgroup"
		_, rest, _ = strings.Cut(text, "0::")
	}
	path, _, _ := strings.Cut(rest, "\n")
	return filepath.Join(root, path)
}

func limitCgroup(dir string, bytes int64) error {
	limit := strconv.FormatInt(bytes, 10)
	memoryFile, swapFile, swapLimit := "memory.max", "memory.swap.max", "0"
	if exists(filepath.Join(dir, "memory.limit_in_bytes")) { // cgroup v1 limits the sum of memory and swap
		memoryFile, swapFile, swapLimit = "memory.limit_in_bytes", "memory.memsw.limit_in_bytes", limit
	}
	if err := writeExisting(filepath.Join(dir, memoryFile), limit); err != nil {
		return err
	}
	if err := writeExisting(filepath.Join(dir, swapFile), swapLimit); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil // the kernel has no swap accounting
}

func writeExisting(name, text string) error {
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}

// PeakResident returns the peak RSS of the node's current process.
func (n *Node) PeakResident() (bytes int64, err error) { return n.memory("VmHWM") }
