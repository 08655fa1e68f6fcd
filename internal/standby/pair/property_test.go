package pair

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"
)

// model runs two clusters. Each step is one atomic write or one message, and nothing else is remembered, so the schedules include a crash
// between any two steps. Messages stay in flight forever, and each may be delivered any number of times.
type model struct {
	t          *testing.T
	rng        *rand.Rand
	now        time.Time
	s          [2]State
	data       [2]string // the writes that each cluster has
	inFlight   [2][]func()
	ended      map[[2]uint64]bool // by generation and attempt
	owner      map[uint64]int     // the primary of each generation
	forced     bool
	recoveries [2]int // each forced recovery changes the cluster's ID
	counts     map[string]int
}

var names = [2]string{"a", "b"}

func (m *model) id(i int) string { return fmt.Sprint(names[i], m.recoveries[i]) }

func (m *model) send(to int, deliver func()) { m.inFlight[to] = append(m.inFlight[to], deliver) }

func (m *model) write(i int, overwrite bool, change func(*State) bool) {
	m.now = m.now.Add(time.Millisecond)
	old, next := m.s[i], m.s[i]
	if !change(&next) {
		return
	}
	m.s[i] = old.Replace(next)
	m.check(i, &old, &m.s[i], overwrite)
}

func (m *model) check(i int, old, s *State, overwrite bool) {
	require := func(ok bool, what string) {
		if !ok {
			m.t.Fatalf("%s\nold %+v\nnew %+v\npeer %+v", what, *old, *s, m.s[1-i])
		}
	}
	require(s.Generation >= old.Generation && s.Epoch >= old.Epoch, "a counter went back")
	require(s.Frozen == old.Frozen || s.Epoch > old.Epoch, "Frozen changed within an epoch")
	require((s.Closed || !s.Frozen) && (s.Closed || s.Role == Primary) && !(s.Frozen && s.Role == Primary), "wrong flags for the role")
	require(m.forced || m.s[0].Role == None || m.s[1].Role == None || m.s[0].Closed || m.s[1].Closed, "two open clusters")
	if s.Role == Primary {
		owner, taken := m.owner[s.Generation]
		require(!taken || owner == i, "two primaries in one generation")
		m.owner[s.Generation] = i
	}
	switch same := s.Generation == old.Generation; {
	case old.Role == Standby && s.Role == Standby && old.Switchover.Active && !s.Switchover.Active:
		m.ended[[2]uint64{s.Generation, s.Switchover.Attempt}] = true
	case old.Role == Standby && s.Role == Primary && !s.Promotion.Forced:
		require(old.Switchover.Active && old.Progress.Final == old.Switchover.Attempt, "completed without the final round")
		require(m.forced || m.data[0] == m.data[1], "the switchover lost data")
		m.counts["completed"]++
	case old.Role == Fenced && s.Role == Primary && same:
		require(m.ended[[2]uint64{s.Generation, old.Switchover.Attempt}], "reopened before the attempt had ended")
		require(old.Frozen, "reopened without a freeze")
		m.counts["reopened"]++
	case old.Role != Standby && s.Role == Standby && !overwrite:
		require(strings.HasPrefix(m.data[1-i], m.data[i]), "a diverged cluster became a standby")
		require(m.forced || s.Shift == -m.s[1-i].Shift, "the shifts do not match")
		m.counts["reversed"]++
	case s.NeverServed() && !old.NeverServed():
		require(old.Role == Standby, "a cluster that was the primary has nothing to save")
		m.counts["never served"]++
	case old.Role == Fenced && s.Role == Standby:
		m.counts["overwritten"]++
	}
}

func (m *model) reconcile(i int, r Report) {
	m.write(i, false, func(s *State) bool {
		before := *s
		changed, err := s.Reconcile(r, m.id(i), m.now)
		if changed == reflect.DeepEqual(before, *s) || (err != nil && changed) {
			m.t.Fatalf("Reconcile(%+v) = %v, %v\nold %+v\nnew %+v", r, changed, err, before, *s)
		}
		return changed
	})
}

// follow sends an offer. The primary may accept it many times, but the requester handles one response at most.
func (m *model) follow(i int, overwrite bool) {
	newCopy, err := m.s[i].CheckFollow(overwrite)
	if err != nil {
		return
	}
	o, waiting := Offer{Standby: m.s[i].Report(m.id(i)), NewCopy: newCopy}, true
	if newCopy {
		o.Standby.Shift = m.rng.Int64N(1000)
	}
	m.send(1-i, func() {
		m.write(1-i, false, func(s *State) bool {
			if s.Accept(o, "pair", true, m.now) != nil {
				return false
			}
			a := Acceptance{Primary: s.Report(m.id(1 - i))}
			m.send(i, func() {
				m.write(i, overwrite, func(s *State) bool { return waiting && s.Follow(o, a, "", m.now) == nil })
				waiting = false
			})
			return true
		})
	})
}

// round copies the peer's data. The result arrives later, and counts only in the follower's epoch.
func (m *model) round(i int) {
	s, source, data := m.s[i], m.s[1-i], m.data[1-i]
	if s.Role != Standby || source.Generation != s.Generation || (source.Role != Primary && !source.Switchover.Active) {
		return
	}
	m.write(i, false, func(s *State) bool { s.Epoch++; return true })
	epoch := m.s[i].Epoch
	m.send(i, func() {
		if s := &m.s[i]; s.Epoch == epoch {
			m.data[i], s.Progress.Point = data, m.now
			if source.Frozen && source.Switchover.Active {
				s.Progress.Final = source.Switchover.Attempt
			}
		}
	})
}

func (m *model) advance(i int) {
	m.write(i, false, func(s *State) bool { return s.Freeze() || s.CompleteSwitchover(m.now) || s.Open(s.Epoch) })
}

func (m *model) step(force bool) {
	i := m.rng.IntN(2)
	if m.rng.IntN(300) == 0 {
		m.recoveries[i]++
	}
	switch n, flying := m.rng.IntN(100), m.inFlight[i]; {
	case n < 30 && len(flying) > 0:
		flying[max(0, len(flying)-1-m.rng.IntN(3))]()
	case n < 40 && len(flying) > 0:
		flying[m.rng.IntN(len(flying))]()
	case n < 58:
		r := m.s[i].Report(m.id(i))
		m.send(1-i, func() { m.reconcile(1-i, r) })
	case n < 68:
		m.round(i)
	case n < 80:
		m.advance(i)
	case n < 88 && !m.s[i].Frozen:
		m.data[i] += names[i]
	case n < 94:
		m.write(i, false, func(s *State) bool { return s.BeginSwitchover(m.now) == nil })
	case n < 96:
		m.write(i, false, func(s *State) bool { return s.AbortSwitchover(s.Switchover.Attempt) })
	case n < 99:
		m.follow(i, m.rng.IntN(2) == 0)
	case force:
		m.write(i, false, func(s *State) bool {
			promoted := s.ForcePromotion(m.now) == nil
			m.forced = m.forced || promoted
			return promoted
		})
	}
}

func TestRolesAreSafeInAnyOrderOfMessages(t *testing.T) {
	counts := make(map[string]int)
	for seed := range uint64(400) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := &model{
				t: t, rng: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1e9, 0), counts: counts,
				ended: make(map[[2]uint64]bool), owner: make(map[uint64]int),
			}
			m.follow(1, true)
			m.inFlight[0][0]()
			m.inFlight[1][0]()
			for range 1000 {
				m.step(seed%2 == 1)
			}
			for turn := range 12 { // messages flow, and the deadline of any attempt passes
				i := turn % 2
				m.write(i, false, func(s *State) bool { return s.AbortSwitchover(s.Switchover.Attempt) })
				m.reconcile(1-i, m.s[i].Report(m.id(i)))
				m.advance(i)
			}
			a, b := m.s[0], m.s[1]
			if a.Closed == b.Closed || a.Generation != b.Generation || a.Peer.Role != b.Role || b.Peer.Role != a.Role {
				t.Fatalf("the clusters did not converge on one primary:\n%+v\n%+v", a, b)
			}
			if a.Peer.ClusterID != m.id(1) || b.Peer.ClusterID != m.id(0) {
				t.Fatalf("the clusters have not learned the IDs %s and %s:\n%+v\n%+v", m.id(0), m.id(1), a, b)
			}
		})
	}
	for _, event := range []string{"completed", "reopened", "reversed", "overwritten", "never served"} {
		if counts[event] < 50 {
			t.Errorf("the schedules are too weak: %q happened %d times", event, counts[event])
		}
	}
}
