package streamgroup

import (
	"cmp"
	"slices"
	"time"
)

// member is a coordinator's record of a member.
type member struct {
	Member
	node     string
	group    *group
	reported uint64    // number of the last report that listed the member
	leaseEnd time.Time // estimated; it only ranks claims during a takeover
	granted  bool      // this coordinator has granted the member a lease
}

func compareAge(a, b *member) int {
	return cmp.Or(cmp.Compare(a.Since, b.Since), cmp.Compare(a.node, b.node), cmp.Compare(a.ID, b.ID))
}

// group is a coordinator's record of a consumer group.
type group struct {
	members []*member // oldest first; never empty between calls to the coordinator
	active  *member   // the only member whose lease is renewed, or nil
}

// admit returns Wait if a joining member may enter the group, and makes it the youngest even if its node's clock is behind.
func (g *group) admit(m *member) Verdict {
	if len(g.members) == 0 {
		return Wait
	}
	oldest, youngest := g.members[0], g.members[len(g.members)-1]
	if oldest.SuperStream != m.SuperStream || (m.SuperStream != "" && oldest.Partition != m.Partition) {
		return Conflict
	}
	if len(g.members) >= MaxGroupMembers {
		return Full
	}
	m.Since = max(m.Since, youngest.Since+1)
	return Wait
}

func (g *group) add(m *member) {
	i, _ := slices.BinarySearchFunc(g.members, m, compareAge)
	g.members, m.group = slices.Insert(g.members, i, m), g
}

func (g *group) remove(m *member) {
	i, _ := slices.BinarySearchFunc(g.members, m, compareAge)
	g.members = slices.Delete(g.members, i, i+1)
	if g.active == m {
		g.active = nil
	}
}

// elected returns the member that wins an election.
func (g *group) elected() *member {
	oldest := g.members[0]
	if oldest.SuperStream == "" {
		return oldest
	}
	return g.members[oldest.Partition%len(g.members)]
}

// decide returns the verdict for a member that has just reported. As in RabbitMQ, only the group of a super stream's partition replaces an
// active member that is still present.
func (g *group) decide(m *member) Verdict {
	elected := g.elected() == m
	if g.active == m && !elected && m.SuperStream != "" {
		g.active = nil
	}
	if g.active == nil && elected && !slices.ContainsFunc(g.members, busy) {
		g.active, m.State = m, Active
	}
	switch {
	case g.active == m:
		m.granted = true
		return Grant
	case elected && (g.active == nil || m.SuperStream != ""):
		return Next
	}
	return Wait
}

func busy(m *member) bool { return m.State == Active || m.State == Deactivating }

// decideInTakeover replaces decide while other members may still hold a lease from an earlier coordinator. A member whose lease was valid
// after this coordinator had started is certainly the only one with a lease. Otherwise, the claim with the latest lease wins when the
// takeover ends.
func (g *group) decideInTakeover(m *member) Verdict {
	if m.State != Active {
		return Keep
	}
	if m.LeaseLeft > 0 {
		g.active, m.granted = m, true
		return Grant
	}
	if g.active == nil || (!g.active.granted && m.leaseEnd.After(g.active.leaseEnd)) {
		g.active = m
	}
	return Keep
}
