package topology

import "github.com/warrenmq/warren/broker/level"

// SetAppliedIndex records how far the owner has applied its log. Like the level, it is not part of the snapshot.
func (t *Topology) SetAppliedIndex(index uint64) { t.appliedIndex = index }

// SettingsRevision orders the results of Settings across all nodes: see queue.Revise. It is 0 below level 4, where
// queue groups store no revisions.
func (t *Topology) SettingsRevision() uint64 {
	if t.level < level.Fourth {
		return 0
	}
	return t.appliedIndex
}
