package diskwatch

import (
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/log"
)

// Shortage says which data the node cannot store for lack of disk space, or returns "".
func Shortage(shared *log.Log, host *group.Host, tiering *Tiering) string {
	switch {
	case shared.Full():
		return "no space for the next log segment"
	case host.LacksSpaceForFiles():
		return "no space above the disk limit for missing stream segment files"
	case tiering.short.Load():
		return "no space above the disk limit for the segment files of tiered streams"
	}
	return ""
}
