package sim

import (
	"strings"
	"syscall"

	"github.com/warrenmq/warren/broker/transient/spill"
	"github.com/warrenmq/warren/cluster/log"
)

// noSpillFiles is a disk that has no space for transient messages.
type noSpillFiles struct{ log.FS }

func (d noSpillFiles) Create(name string) (log.File, error) {
	if strings.HasSuffix(name, spill.Extension) {
		return nil, syscall.ENOSPC
	}
	return d.FS.Create(name)
}
