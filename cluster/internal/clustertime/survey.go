package clustertime

import (
	"cmp"
	"slices"
	"time"
)

// survey is a snapshot of the wall clocks known to a node, each represented by its base (see Clock).
type survey struct {
	own        int64
	bases      []int64 // sorted; includes this node's clock
	majority   int     // size of a majority of all members
	olderPeers int     // connected, but running a release that does not report its clock
}

// medians returns the known clocks that could be the median of all members' clocks. It returns exactly one if the
// cluster size is odd and all clocks are known, and none if fewer than a majority are known.
func (v survey) medians() []int64 {
	if len(v.bases) < v.majority {
		return nil
	}
	return v.bases[len(v.bases)-v.majority : v.majority]
}

// agreed returns the median if the unknown clocks cannot change it by more than the tolerance.
func (v survey) agreed() (base int64, ok bool) {
	m := v.medians()
	if len(m) == 0 || distance(m[0], m[len(m)-1]) > tolerance {
		return 0, false
	}
	return m[0], true
}

// follow returns the new estimate of the cluster time: the element of v.medians() closest to the current one. A minority of wrong clocks
// thus cannot move it far. The local clock is used instead if it agrees, because it is read without network delay.
func (v survey) follow(current int64) int64 {
	next := current
	if m := v.medians(); len(m) > 0 {
		next = slices.MinFunc(m, func(a, b int64) int { return cmp.Compare(distance(a, current), distance(b, current)) })
	}
	if distance(v.own, next) <= tolerance {
		return v.own
	}
	return next
}

func distance(a, b int64) time.Duration { return time.Duration(a - b).Abs() }
