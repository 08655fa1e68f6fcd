package topology

import "github.com/warrenmq/warren/broker/level"

// SetAppliedIndex records the last applied log index. Like the level, the index is not part of the snapshot.
func (t *Topology) SetAppliedIndex(index uint64) { t.appliedIndex = index }

// SettingsRevision returns the version of the definitions from which queue settings are currently computed. It is comparable across nodes,
// so a queue group can ignore outdated settings (see queue.Revise). It is 0 below level 4, where groups store no revisions.
func (t *Topology) SettingsRevision() uint64 {
	if t.level < level.Fourth {
		return 0
	}
	return t.appliedIndex
}
