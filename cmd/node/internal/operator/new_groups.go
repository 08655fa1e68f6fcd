package operator

import (
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/meta"
)

// firstElectionTime is how long a group that was created on demand may lack its first leader before that is a fault.
const firstElectionTime = 10 * time.Second

// NewGroups tracks the groups that were created on demand, for a move or a replica count, until they report their first leader. It leaves
// out the groups that a node gets when it joins, because the node is not ready without them.
type NewGroups struct {
	DefaultSize int

	mu      sync.Mutex
	created map[uint64]time.Time // the groups that have never reported a leader; zero unless created on demand
}

// Note takes the current groups. Pass it to Meta.WatchGroups.
func (n *NewGroups) Note(groups []meta.GroupInfo) {
	n.mu.Lock()
	defer n.mu.Unlock()
	created := make(map[uint64]time.Time)
	for _, g := range groups {
		if g.Term > 0 {
			continue
		}
		at, known := n.created[g.ID]
		older := func(other meta.GroupInfo) bool { return other.Preferred == g.Preferred && other.Term > 0 }
		if !known && (g.Size != n.DefaultSize || slices.ContainsFunc(groups, older)) {
			at = time.Now()
		}
		created[g.ID] = at
	}
	n.created = created
}

func (n *NewGroups) has(group uint64) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Since(n.created[group]) < firstElectionTime
}
