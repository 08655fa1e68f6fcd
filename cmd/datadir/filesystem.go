package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// The risks of unsupported file systems. Warren survives a full disk only if space that it has allocated stays writable.
const (
	riskCopyOnWrite = "it needs free space even to overwrite data, so a full disk can stop the node"
	riskNetwork     = "it may neither reserve space nor sync reliably, so a full disk can stop the node, and a crash can lose messages"
	riskNoAllocate  = "it cannot reserve space with fallocate, so a full disk can stop the node"
	riskMemory      = "it keeps files in memory, so a restart of the machine loses the node's data"
	riskUntested    = "it is not tested, so a full disk may stop the node"
)

// fileSystem describes the file system of a directory.
type fileSystem struct {
	name string
	risk string // "" if the file system is supported
}

// CheckFileSystems returns a warning for each unsupported file system that holds the data directory or its log. The directories need not
// exist yet.
func CheckFileSystems(dataDir string) (warnings []string) {
	return checkFileSystems(dataDir, fileSystemOf)
}

func checkFileSystems(dataDir string, identify func(dir string) (fileSystem, error)) (warnings []string) {
	var previous fileSystem
	for _, dir := range []string{dataDir, filepath.Join(dataDir, "log")} {
		found, err := identify(nearestExisting(dir))
		if err != nil {
			return warnings // the directory is unusable, which opening it reports
		}
		if found.risk != "" && found != previous {
			warnings = append(warnings, fmt.Sprintf("directory %s is on an unsupported file system (%s): %s; use ext4 or XFS", dir, found.name, found.risk))
		}
		previous = found
	}
	return warnings
}

// nearestExisting returns dir, or the directory in which it would be created.
func nearestExisting(dir string) string {
	for {
		_, err := os.Stat(dir)
		parent := filepath.Dir(dir)
		if !errors.Is(err, fs.ErrNotExist) || parent == dir {
			return dir
		}
		dir = parent
	}
}
