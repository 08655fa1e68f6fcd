package group

import (
	"errors"
	"slices"
)

// LacksSpaceForFiles reports whether a replica on this node lacks stream segment files because the disk has no room for them.
func (h *Host) LacksSpaceForFiles() bool {
	return slices.ContainsFunc(h.Groups(), (*Group).lacksSpaceForFiles)
}

func (g *Group) lacksSpaceForFiles() bool {
	return g.streams.repairer != nil && g.streams.repairer.lacksSpace.Load()
}

// Incomplete reports whether another replica is a better source for a backup. That is the case if this replica lacks segment files, or
// lacks the disk space for the next file or entry.
func (g *Group) Incomplete() bool {
	return g.space.refused.Load() || g.lacksSpaceForFiles() || g.streams.writer.lacksSpace() || g.MissingSegments() > 0
}

// lacksSpace reports whether a pending segment could not be written for lack of disk space.
func (w *segmentWriter) lacksSpace() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.results {
		if errors.Is(r.err, errNoCopySpace) || isNoSpace(r.err) {
			return true
		}
	}
	return false
}
