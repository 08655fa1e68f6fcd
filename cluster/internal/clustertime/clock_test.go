package clustertime

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

const day = 24 * time.Hour

type node struct {
	*Clock
	offset time.Duration
	older  bool
}

func start(members int, offset time.Duration) *node {
	n := &node{offset: offset}
	n.Clock = New(func() time.Time { return time.Now().Add(n.offset) })
	n.SetMembers(members)
	return n
}

func startAll(members int) (nodes []*node) {
	for range members {
		nodes = append(nodes, start(members, 0))
	}
	exchange(nodes...)
	return nodes
}

// exchange waits for the earlier clock readings to expire, then has the given nodes exchange new ones.
func exchange(nodes ...*node) {
	time.Sleep(sampleLifetime + time.Second)
	for range 2 {
		for _, n := range nodes {
			for i, peer := range nodes {
				var r Reading
				if !peer.older {
					r = peer.Read()
				}
				if peer != n {
					n.Observe(fmt.Sprint(i), r, time.Now())
				}
			}
		}
	}
}

func (n *node) isReady() bool {
	select {
	case <-n.Ready():
		return true
	default:
		return false
	}
}

func wantOffset(t *testing.T, want time.Duration, nodes ...*node) {
	t.Helper()
	for i, n := range nodes {
		if got := time.Until(n.Now()); got != want || !n.isReady() {
			t.Fatalf("node %d of %d: the cluster time is off by %v, want %v; ready: %v", i, len(nodes), got, want, n.isReady())
		}
	}
}

func TestMinorityOfClocksCannotChangeClusterTime(t *testing.T) {
	for seed := range uint64(30) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(seed, 0))
				size := 2 + rng.IntN(6)
				nodes := startAll(size)
				for range 50 {
					for rank, i := range rng.Perm(size) {
						nodes[i].offset = 0
						if rank < size/2 {
							nodes[i].offset = time.Duration(rng.IntN(7)-3) * day
						}
					}
					rng.Shuffle(size, func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
					nodes[0] = start(size, nodes[0].offset)
					cut := 2 + rng.IntN(size-1)
					exchange(nodes[:cut]...)
					exchange(nodes[cut:]...)
					wantOffset(t, 0, nodes...)
				}
			})
		})
	}
}

func TestClusterTimeFollowsMajorityOfClocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for size := 1; size <= 5; size++ {
			nodes := startAll(size)
			for _, offset := range []time.Duration{day, -day, 0} {
				for _, n := range nodes[:size/2+1] {
					n.offset = offset
				}
				exchange(nodes...)
				wantOffset(t, offset, nodes...)
			}
		}
	})
}

func TestStoredTimestampBreaksTieBetweenTwoClocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, offset := range []time.Duration{day, -day} {
			wrong, right := start(2, offset), start(2, 0)
			exchange(wrong, right)
			if wrong.isReady() || right.isReady() {
				t.Fatal("ready although the clocks disagree")
			}
			wrong.Decide(time.Now().Add(-time.Hour))
			exchange(wrong, right)
			wantOffset(t, 0, wrong, right)
		}
	})
}

func TestARollingUpgradeDoesNotSpreadAWrongClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startAll(3)
		nodes[0], nodes[1].older, nodes[2].older = start(3, day), true, true
		exchange(nodes...)
		wantOffset(t, day, nodes[0])
		if skew, known := nodes[0].Skew(); known {
			t.Errorf("Skew = %+v without another clock", skew)
		}
		nodes[1] = start(3, 0)
		exchange(nodes...)
		wantOffset(t, 0, nodes[1])
		nodes[2] = start(3, 0)
		exchange(nodes...)
		wantOffset(t, 0, nodes...)
	})
}

func TestNetworkDelayIsNotReportedAsClockSkew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startAll(3)
		sent, r := time.Now(), nodes[1].Read()
		time.Sleep(time.Minute)
		nodes[0].Observe("1", r, sent)
		nodes[0].Observe("2", r, sent)
		wantOffset(t, 0, nodes[0])
		if skew, known := nodes[0].Skew(); !known || skew.Spread != 0 {
			t.Errorf("Skew = %+v, %v", skew, known)
		}
	})
}
