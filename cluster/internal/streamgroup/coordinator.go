package streamgroup

import (
	"cmp"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Coordinator runs the consumer groups of one queue group, for one period of leadership. It may be used only under the Raft lease, and is
// not safe for concurrent use.
type Coordinator struct {
	takeoverEnd time.Time
	inherited   queue.ID
	exited      func(leader.EdgeID) bool

	nodes  map[string]*node // by ServerID; an entry outlives its members, so that a delayed report is recognized
	groups map[queue.ID]map[string]*group
	// touched has the groups that may have changed since the last call of Due.
	touched map[*group]struct{}

	lastUsed   time.Time
	evictsFrom time.Time
}

type node struct {
	id      leader.EdgeID
	number  uint64
	seen    time.Time
	asked   bool // Due has named the node since its last report
	members map[uint64]*member
}

// NewCoordinator returns a coordinator for a leader that first held the Raft lease at start. Streams with an ID above inherited reached the
// queue group after that, so no earlier leader has granted a lease for them. exited reports whether a process is known to have exited.
func NewCoordinator(start time.Time, inherited queue.ID, exited func(leader.EdgeID) bool) *Coordinator {
	return &Coordinator{
		takeoverEnd: start.Add(takeoverWait), inherited: inherited, exited: exited,
		nodes: make(map[string]*node), groups: make(map[queue.ID]map[string]*group), touched: make(map[*group]struct{}),
	}
}

// TakingOver reports whether the stream may have members that the coordinator does not know yet.
func (c *Coordinator) TakingOver(now time.Time, q queue.ID) bool {
	return q <= c.inherited && now.Before(c.takeoverEnd)
}

// Handle returns one decision for each member of a report, or false if a later report has overtaken it. The report must have been built
// after the coordinator's start.
func (c *Coordinator) Handle(now time.Time, from leader.EdgeID, r Report) ([]Decision, bool) {
	n := c.sender(from)
	if n.id != from || r.Number <= n.number {
		return nil, false
	}
	n.number, n.seen, n.asked = r.Number, now, false
	c.evict(now)
	for i := range r.Members {
		if m := n.members[r.Members[i].ID]; m != nil {
			m.reported = r.Number
		}
	}
	for _, m := range n.members { // before the admissions, which depend on the remaining members
		if m.reported != r.Number {
			c.remove(n, m)
		}
	}
	decisions := make([]Decision, len(r.Members))
	for i := range r.Members {
		decisions[i].Verdict = c.update(now, n, &r.Members[i])
	}
	for i := range r.Members {
		m := n.members[r.Members[i].ID]
		switch {
		case m == nil:
		case c.TakingOver(now, m.Group.Queue):
			decisions[i] = Decision{m.group.decideInTakeover(m), m.Since}
		default:
			decisions[i] = Decision{m.group.decide(m), m.Since}
		}
	}
	return decisions, true
}

// sender returns the record of a node's latest process. The members of an earlier process have ended with it.
func (c *Coordinator) sender(from leader.EdgeID) *node {
	n := c.nodes[from.Node]
	if n != nil && n.id.Epoch >= from.Epoch {
		return n
	}
	if n != nil {
		c.removeAll(n)
	}
	n = &node{id: from, members: make(map[uint64]*member)}
	c.nodes[from.Node] = n
	return n
}

// update records the state of a member. It returns Conflict or Full if the member is not admitted.
func (c *Coordinator) update(now time.Time, n *node, reported *Member) Verdict {
	m := n.members[reported.ID]
	if m == nil {
		m = &member{Member: *reported, node: n.id.Node}
		g := c.group(m.Group)
		if m.State == Joining {
			if verdict := g.admit(m); verdict != Wait {
				return verdict
			}
		}
		g.add(m)
		n.members[m.ID] = m
	}
	m.State, m.LeaseLeft, m.leaseEnd = reported.State, reported.LeaseLeft, now.Add(reported.LeaseLeft)
	c.touched[m.group] = struct{}{}
	if m.State != Active && m.group.active == m {
		m.group.active = nil
	}
	return Wait
}

// group returns a consumer group, and creates it if necessary.
func (c *Coordinator) group(key Key) *group {
	if c.groups[key.Queue] == nil {
		c.groups[key.Queue] = make(map[string]*group)
	}
	named := c.groups[key.Queue]
	return xmaps.GetOrNew(&named, key.Name)
}

// evict removes the members of nodes that have exited or are silent. If the coordinator has heard from no node for a while, the fault may
// be the leader's own, so the nodes get time for one more report.
func (c *Coordinator) evict(now time.Time) {
	if now.Sub(c.lastUsed) > leader.LeaseDuration {
		c.evictsFrom = now.Add(ReportInterval * 3 / 2)
	}
	c.lastUsed = now
	for _, n := range c.nodes {
		silent := now.Sub(n.seen) >= evictAfter && !now.Before(c.evictsFrom)
		if len(n.members) > 0 && (silent || c.exited(n.id)) {
			c.removeAll(n)
		}
	}
}

func (c *Coordinator) removeAll(n *node) {
	for _, m := range n.members {
		c.remove(n, m)
	}
}

func (c *Coordinator) remove(n *node, m *member) {
	delete(n.members, m.ID)
	m.group.remove(m)
	c.touched[m.group] = struct{}{}
	named := c.groups[m.Group.Queue]
	if len(m.group.members) == 0 {
		delete(named, m.Group.Name)
	}
	if len(named) == 0 {
		delete(c.groups, m.Group.Queue)
	}
}

// Activate repeats the election in a consumer group, and reports whether the group exists.
func (c *Coordinator) Activate(now time.Time, key Key) bool {
	c.evict(now)
	g := c.groups[key.Queue][key.Name]
	if g != nil && g.active != g.elected() {
		g.active, c.touched[g] = nil, struct{}{}
	}
	return g != nil
}

// Listed is a member in a listing. Its State is either Active or Waiting.
type Listed struct {
	Member
	Node string // ServerID
}

// List returns the members of a stream's consumer groups, oldest first. It omits the members of silent nodes.
func (c *Coordinator) List(now time.Time, q queue.ID) []Listed {
	c.evict(now)
	var members []*member
	for _, g := range c.groups[q] {
		members = append(members, g.members...)
	}
	members = slices.DeleteFunc(members, func(m *member) bool { return now.Sub(c.nodes[m.node].seen) >= evictAfter })
	slices.SortFunc(members, compareAge)
	list := make([]Listed, len(members))
	for i, m := range members {
		list[i] = Listed{m.Member, m.node}
		list[i].State = Waiting
		if m.group.active == m {
			list[i].State = Active
		}
	}
	return list
}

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
	if g.active != m && m.State == Active {
		m.State = Deactivating // as its node will do on this verdict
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
