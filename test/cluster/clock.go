package cluster

import (
	"os"
	"path/filepath"
	"sync"
	"time"
)

// ClockFaultBinary builds Warren with an adjustable wall clock. See ClockOffsets.
var ClockFaultBinary = sync.OnceValues(func() (string, error) {
	return build("warren-clockfault", "-tags", "grpcnotrace,clockfault")
})

// ClockOffsets is the path of an existing directory that holds one clock offset file per node. The nodes must run ClockFaultBinary.
type ClockOffsets string

// Env returns the environment variable that tells a node to read its clock offset from dir.
func (dir ClockOffsets) Env() string { return "CLOCK_OFFSET_DIR=" + string(dir) }

// Set changes a node's wall clock to the real time plus offset. The node need not be running.
func (dir ClockOffsets) Set(node string, offset time.Duration) error {
	path := filepath.Join(string(dir), node)
	if err := os.WriteFile(path+".new", []byte(offset.String()), 0o644); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}
