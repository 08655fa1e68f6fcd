package membership

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

// Size limits of the member table. Only nodes that have the gossip key can be added.
const (
	maxMembers = 1024 // limit on live members
	maxGone    = 256  // limit on departed members; the oldest is evicted
)

// table is this node's view of the members, keyed by ServerID. After a node restarts, memberlist may list both its old and new processes.
// The table holds only the latest process.
type table struct {
	beacons beacons

	changed chan struct{} // signals a change to the table; capacity 1

	mu      sync.Mutex
	self    Member
	members map[string]*entry
}

type entry struct {
	member Member
	left   bool      // sent a leave notice
	gone   time.Time // when the member left or was declared dead
	trip   time.Duration
}

func newTable(self Member) *table {
	return &table{changed: make(chan struct{}, 1), self: self, members: make(map[string]*entry)}
}

// check returns the reason for refusing m as a member, or nil if m is acceptable.
func (t *table) check(m Member) *refusal {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m.ID == t.self.ID {
		return t.checkSelf(m)
	}
	if t.foreign(m) {
		return &refusal{reason: otherCluster, node: m, known: t.self}
	}
	if m.Name == t.self.Name {
		return &refusal{reason: ownName, node: m, known: t.self}
	}
	if e := t.members[m.ID]; e != nil {
		if m.Epoch < e.member.Epoch {
			return &refusal{reason: predecessor, node: m, known: e.member}
		}
		if e.member.Alive {
			return nil
		}
	}
	alive := 0
	for _, e := range t.members {
		if !e.member.Alive {
			continue
		}
		alive++
		if e.member.Name == m.Name && e.member.ID != m.ID {
			return &refusal{reason: nameTaken, node: m, known: e.member}
		}
	}
	if alive >= maxMembers {
		return &refusal{reason: tooMany, node: m}
	}
	return nil
}

// checkSelf handles a member that has this node's own ServerID. It refuses any process other than the current one.
func (t *table) checkSelf(m Member) *refusal {
	switch {
	case m.Epoch > t.self.Epoch:
		return &refusal{reason: ownIdentity, node: m, known: t.self}
	case m.Epoch < t.self.Epoch:
		return &refusal{reason: predecessor, node: m, known: t.self}
	}
	return nil
}

// foreign reports whether m belongs to another cluster. A node without a cluster is compatible with any
// cluster.
func (t *table) foreign(m Member) bool {
	return m.ClusterID != "" && t.self.ClusterID != "" && m.ClusterID != t.self.ClusterID
}

// alive records that gossip reports m as alive. m must have passed table.check.
func (t *table) alive(m Member) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m.ID == t.self.ID {
		return
	}
	// A dead member of that name will not come back, because m has taken its name.
	maps.DeleteFunc(t.members, func(id string, e *entry) bool { return e.member.Name == m.Name && id != m.ID && !e.member.Alive })
	m.Alive = true
	now := &entry{member: m}
	if before := t.members[m.ID]; before != nil {
		now.trip = before.trip
	}
	t.members[m.ID] = now
	t.notify()
}

// answered records a member's round-trip time.
func (t *table) answered(id string, took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.members[id]; e != nil {
		e.trip = took
	}
}

func (t *table) roundTrip(id string) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.members[id]; e != nil {
		return e.trip
	}
	return 0
}

// gone records that a process has exited or is unreachable.
func (t *table) gone(id string, epoch uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.members[id]
	if e == nil || e.member.Epoch != epoch || !e.member.Alive {
		return // the report is about an earlier process, or the member is already gone
	}
	e.member.Alive = false
	e.gone = time.Now()
	t.evictOldest()
	t.notify()
}

// markLeaving records a process's leave notice, but does not remove the member. The notice determines whether the member is reported as
// Left or Dead once gossip finds it gone.
func (t *table) markLeaving(id string, epoch uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.members[id]; e != nil && e.member.Epoch == epoch {
		e.left = true
	}
}

// drop removes a member that turned out to belong to another cluster.
func (t *table) drop(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.members[id] != nil {
		delete(t.members, id)
		t.notify()
	}
}

func (t *table) evictOldest() {
	var oldest string
	count := 0
	for id, e := range t.members {
		if e.member.Alive {
			continue
		}
		count++
		if oldest == "" || e.gone.Before(t.members[oldest].gone) {
			oldest = id
		}
	}
	if count > maxGone {
		delete(t.members, oldest)
	}
}

func (t *table) notify() { wait.Signal(t.changed) }

// update changes this node's own record. If that sets the cluster ID, it removes the members of other clusters.
func (t *table) update(change func(self *Member)) Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(&t.self)
	for id, e := range t.members {
		if t.foreign(e.member) {
			delete(t.members, id)
			t.notify()
		}
	}
	return t.self
}

func (t *table) me() Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.self
}

// list returns all members, including this node, sorted by ServerID.
func (t *table) list() []Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make([]Member, 0, len(t.members)+1)
	all = append(all, t.self)
	for _, e := range t.members {
		all = append(all, e.member)
	}
	slices.SortFunc(all, func(a, b Member) int { return strings.Compare(a.ID, b.ID) })
	return all
}

func (t *table) member(id string) (Member, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if id == t.self.ID {
		return t.self, true
	}
	if e := t.members[id]; e != nil {
		return e.member, true
	}
	return Member{}, false
}

// others returns the entries of the other members, keyed by ServerID. An entry also shows whether the member left gracefully.
func (t *table) others() map[string]entry {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make(map[string]entry, len(t.members))
	for id, e := range t.members {
		all[id] = *e
	}
	return all
}
