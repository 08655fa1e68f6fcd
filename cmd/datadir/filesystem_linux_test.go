package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestUnsupportedFileSystemsGetOneWarningEach(t *testing.T) {
	data := t.TempDir()
	logDir := filepath.Join(data, "log")
	must(t, os.Mkdir(logDir, 0o700))
	for _, c := range []struct {
		data, log uint32
		want      []string
	}{
		{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, nil},
		{unix.BTRFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, []string{data + " is on an unsupported file system (Btrfs): " + riskCopyOnWrite}},
		{unix.EXT4_SUPER_MAGIC, unix.NFS_SUPER_MAGIC, []string{logDir + " is on an unsupported file system (NFS): " + riskNetwork}},
		{unix.TMPFS_MAGIC, 0x1234, []string{"(tmpfs): " + riskMemory, "(type 0x1234): " + riskUntested}},
	} {
		types := map[string]uint32{data: c.data, logDir: c.log}
		got := checkFileSystems(data, func(dir string) (fileSystem, error) { return fileSystemByType(types[dir]), nil })
		if len(got) != len(c.want) {
			t.Fatalf("warnings %q, want %q", got, c.want)
		}
		for i, want := range c.want {
			if !strings.Contains(got[i], want) {
				t.Errorf("warning %q, want %q", got[i], want)
			}
		}
	}
}

func TestFileSystemOfAMissingDirectoryIsThatOfItsParent(t *testing.T) {
	got := CheckFileSystems("/proc/warren/data")
	if len(got) != 1 || !strings.Contains(got[0], "/proc/warren/data is on an unsupported file system (type 0x9fa0)") {
		t.Errorf("warnings %q", got)
	}
}
