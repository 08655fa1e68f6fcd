package streamgroup

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

const (
	step       = 10 * time.Millisecond
	partitions = 10
)

// simulation runs three nodes and a changing leader in virtual time, on a network that loses, delays and reorders messages.
type simulation struct {
	t     *testing.T
	rng   *rand.Rand
	now   time.Time
	nodes []*simNode
	due   map[time.Time][]func()

	coordinator *Coordinator // nil during an election
	leader      *simNode
	leaderAt    time.Time // when the election ends
	lossyUntil  time.Time
	faultsEnd   time.Time // when the last pause, partition or loss ends, or the last leader change or crash began

	members    []*simMember // oldest first
	lastID     uint64
	idleSince  [partitions]time.Time
	handovers  int
	mayOverlap bool // a fault may have left a member active without a lease
}

type simNode struct {
	id          leader.EdgeID
	members     Members
	number      uint64
	awaiting    bool
	reportAt    time.Time
	changed     bool
	pausedUntil time.Time
	cutUntil    time.Time
}

type simMember struct {
	id        uint64
	node      *simNode
	local     *Local
	partition int
	active    bool // as its client sees it
}

func newSimulation(t *testing.T, seed uint64) *simulation {
	s := &simulation{t: t, rng: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1e9, 0), due: make(map[time.Time][]func())}
	s.faultsEnd = s.now
	for i := range 3 {
		s.nodes = append(s.nodes, &simNode{id: leader.EdgeID{Node: fmt.Sprint("n", i), Epoch: 1}})
	}
	return s
}

func (s *simulation) upTo(d time.Duration) time.Duration {
	return step * time.Duration(s.rng.Int64N(int64(d/step))+1)
}

// after runs f on a node after a delay, or when the node's pause has ended.
func (s *simulation) after(d time.Duration, n *simNode, f func()) {
	at := s.now.Add(d)
	s.due[at] = append(s.due[at], func() {
		if s.now.Before(n.pausedUntil) {
			s.after(n.pausedUntil.Sub(s.now), n, f)
		} else {
			f()
		}
	})
}

func (s *simulation) transmit(from, to *simNode, f func()) {
	delay := s.upTo(20 * time.Millisecond)
	if s.now.Before(s.lossyUntil) && s.rng.IntN(2) == 0 {
		delay = s.upTo(6 * time.Second)
	}
	lost := s.now.Before(s.lossyUntil) && s.rng.IntN(4) == 0
	if !lost && !s.now.Before(from.cutUntil) && !s.now.Before(to.cutUntil) {
		s.after(delay, to, f)
	}
}

func (s *simulation) report(n *simNode) {
	n.number++
	id, c, to, r := n.id, s.coordinator, s.leader, n.members.Report(s.now, n.number)
	n.awaiting, n.changed, n.reportAt = true, false, s.now.Add(time.Second)
	s.transmit(n, to, func() {
		if c != s.coordinator {
			return
		}
		decisions, ok := c.Handle(s.now, id, r)
		if !ok {
			return
		}
		for _, due := range c.Due(s.now) {
			for _, other := range s.nodes[1:] { // the first node is of a release that ignores the request
				if other.id.Node == due {
					s.transmit(to, other, func() { other.changed = true })
				}
			}
		}
		s.transmit(to, n, func() {
			if id != n.id {
				return
			}
			s.dispatch(n.members.Apply(s.now, r.Number, decisions))
			if r.Number == n.number {
				n.awaiting, n.reportAt = false, s.now.Add(n.members.Interval())
			}
		})
	})
}

func (s *simulation) dispatch(events []Event) {
	for _, e := range events {
		m := s.members[slices.IndexFunc(s.members, func(m *simMember) bool { return m.id == e.ID })]
		switch e.Kind {
		case Activated:
			if m.active {
				s.t.Fatalf("member %d was activated twice", m.id)
			}
			m.active = true
			s.handovers++
		case Deactivated:
			s.after(s.upTo(100*time.Millisecond), m.node, func() {
				m.active, m.node.changed = false, true
				m.local.Release()
			})
		case Conflicted, Overflowed:
			s.t.Fatalf("member %d was refused", m.id)
		}
	}
}

// join adds a member. Even partitions belong to a super stream.
func (s *simulation) join() {
	n, partition := s.nodes[s.rng.IntN(len(s.nodes))], s.rng.IntN(partitions)
	s.lastID++
	m := Member{ID: s.lastID, Group: Key{queue.ID(partition + 1), "g"}, Since: s.now.UnixNano()}
	if partition%2 == 0 {
		m.SuperStream, m.Partition = "super", partition
	}
	s.members, n.changed = append(s.members, &simMember{id: m.ID, node: n, local: n.members.Add(m), partition: partition}), true
}

func (s *simulation) joinOrLeave() {
	if s.rng.IntN(60) >= len(s.members) {
		s.join()
		return
	}
	i := s.rng.IntN(len(s.members))
	m := s.members[i]
	m.node.members.Remove(m.local)
	s.members, m.node.changed = slices.Delete(s.members, i, i+1), true
}

func (s *simulation) changeLeader(election time.Duration) {
	s.coordinator, s.leaderAt = nil, s.now.Add(election)
}

func (s *simulation) fault() {
	n, ends := s.nodes[s.rng.IntN(len(s.nodes))], s.now.Add(s.upTo(15*time.Second))
	switch s.rng.IntN(6) {
	case 0:
		s.changeLeader(step)
		ends = s.now
	case 1:
		s.changeLeader(s.upTo(2500 * time.Millisecond))
		ends = s.now
	case 2:
		n.pausedUntil = ends
	case 3:
		n.cutUntil = ends
	case 4:
		s.lossyUntil = ends
	case 5: // a crash and a restart
		s.members = slices.DeleteFunc(s.members, func(m *simMember) bool { return m.node == n })
		*n = simNode{id: leader.EdgeID{Node: n.id.Node, Epoch: n.id.Epoch + 1}, reportAt: ends}
		ends = s.now
	}
	if n == s.leader && s.coordinator != nil {
		s.changeLeader(s.upTo(2500 * time.Millisecond))
	}
	s.mayOverlap = true
	if ends.After(s.faultsEnd) {
		s.faultsEnd = ends
	}
}

func (s *simulation) run(d time.Duration) {
	for range d / step {
		s.now = s.now.Add(step)
		if s.coordinator == nil && !s.now.Before(s.leaderAt) {
			s.elect()
		}
		for _, f := range s.due[s.now] {
			f()
		}
		delete(s.due, s.now)
		for _, n := range s.nodes {
			if s.now.Before(n.pausedUntil) {
				continue
			}
			s.dispatch(n.members.Resign(s.now))
			if s.coordinator != nil && (!s.now.Before(n.reportAt) || (n.changed && !n.awaiting)) {
				s.report(n)
			}
		}
		s.check()
	}
}

func (s *simulation) elect() {
	n := s.nodes[s.rng.IntN(len(s.nodes))]
	if s.now.Before(n.pausedUntil) || s.now.Before(n.cutUntil) {
		return
	}
	s.leader, s.coordinator = n, NewCoordinator(s.now, partitions, func(leader.EdgeID) bool { return false })
	for _, n := range s.nodes { // a leader change cancels the attempt in progress
		if n.awaiting {
			n.reportAt = s.now.Add(s.upTo(400 * time.Millisecond))
		}
	}
}

// check asserts that no partition has two members that deliver, and that none has been without one for 5 s since the last fault.
func (s *simulation) check() {
	var members, delivering, active [partitions]int
	for _, m := range s.members {
		members[m.partition]++
		if m.local.MayDeliver(s.now) {
			delivering[m.partition]++
		}
		if m.active {
			active[m.partition]++
		}
	}
	for p := range partitions {
		if delivering[p] > 1 || (active[p] > 1 && !s.mayOverlap) {
			s.t.Fatalf("%v: partition %d has %d active members, of which %d deliver", s.now, p, active[p], delivering[p])
		}
		if members[p] == 0 || delivering[p] == 1 || !s.now.After(s.faultsEnd.Add(step)) {
			s.idleSince[p] = s.now
		}
		if s.now.Sub(s.idleSince[p]) > 5*time.Second {
			s.t.Fatalf("%v: partition %d has had no active member for 5 s", s.now, p)
		}
	}
}

func TestRandomJoinsAndLeaves(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			s := newSimulation(t, seed)
			for range 1000 {
				s.joinOrLeave()
				if seed > 1 && s.rng.IntN(40) == 0 {
					s.fault()
				}
				s.run(s.upTo(600 * time.Millisecond))
			}
			s.run(25 * time.Second)
			for _, m := range s.members {
				if m.active != m.local.MayDeliver(s.now) {
					t.Errorf("member %d is active, but cannot deliver", m.id)
				}
			}
			if seed <= 1 {
				s.checkElected()
			}
		})
	}
}

// checkElected compares the active members with RabbitMQ's rule. Members that joined a moment apart may be admitted in either order.
func (s *simulation) checkElected() {
	for p := range partitions {
		members := slices.DeleteFunc(slices.Clone(s.members), func(m *simMember) bool { return m.partition != p })
		slices.SortFunc(members, func(a, b *simMember) int { return int(a.local.member.Since - b.local.member.Since) })
		for i, m := range members {
			if want := i == m.local.member.Partition%len(members); m.active != want {
				s.t.Errorf("member %d of %d in partition %d: active = %v, want %v", i, len(members), p, m.active, want)
			}
		}
	}
}

func TestLeaderChangeCausesNoHandover(t *testing.T) {
	s := newSimulation(t, 1)
	for range 40 {
		s.join()
	}
	s.run(5 * time.Second)
	before := s.handovers
	for _, election := range []time.Duration{step, step, 500 * time.Millisecond, time.Second, 2500 * time.Millisecond} {
		s.changeLeader(election)
		s.run(6 * time.Second)
	}
	if s.handovers != before {
		t.Errorf("%d handovers", s.handovers-before)
	}
}

func TestCutOffNodeIsReplacedWithinFiveSeconds(t *testing.T) {
	s := newSimulation(t, 1)
	for range 100 {
		s.join()
	}
	s.run(5 * time.Second)
	cut := s.nodes[(slices.Index(s.nodes, s.leader)+1)%len(s.nodes)]
	cut.cutUntil, s.mayOverlap = s.now.Add(time.Hour), true
	s.run(5 * time.Second)
	delivering := slices.DeleteFunc(slices.Clone(s.members), func(m *simMember) bool { return !m.local.MayDeliver(s.now) })
	if len(delivering) != partitions {
		t.Errorf("%d partitions have an active member, want %d", len(delivering), partitions)
	}
	s.run(resignAfter)
	if slices.ContainsFunc(s.members, func(m *simMember) bool { return m.node == cut && m.active }) {
		t.Error("a member of the cut-off node is still active")
	}
}
