package topology

import "github.com/warrenmq/warren/broker/level"

// SetAppliedIndex records the last applied log index. Like the level, the index is not part of the snapshot.
func (t *Topology) SetAppliedIndex(index uint64) { t.appliedIndex = index }

// SettingsRevision returns a version number for the results of Settings. The number is comparable across nodes (see queue.Revise). It is 0
// below level 4, because queue groups store no revisions at those levels.
func (t *Topology) SettingsRevision() uint64 {
	if t.level < level.Fourth {
		return 0
	}
	return t.appliedIndex
}
