package clustertime

import (
	"cmp"
	"slices"
	"time"
)

// survey is a snapshot of the wall clocks known to a node. Each clock is stored as a base (see Clock).
type survey struct {
	own        int64
	bases      []int64 // sorted; includes this node's clock
	majority   int     // size of a majority of all members
	olderPeers int     // number of connected peers whose release does not report a clock
}

// medians returns the known clocks that could be the median of all nodes' clocks. Several can qualify, because each unknown clock may be
// early or late. Exactly one does if all clocks of an odd-sized cluster are known, and none if fewer than a majority are known.
func (v survey) medians() []int64 {
	if len(v.bases) < v.majority {
		return nil
	}
	return v.bases[len(v.bases)-v.majority : v.majority]
}

// agreed returns the median of the nodes' clocks. ok is false if the clocks not yet known could shift it by more than the tolerance.
func (v survey) agreed() (base int64, ok bool) {
	m := v.medians()
	if len(m) == 0 || distance(m[0], m[len(m)-1]) > tolerance {
		return 0, false
	}
	return m[0], true
}

// follow returns the new estimate of the cluster time. Of the clocks that could be the median, it picks the one closest to the current
// estimate, so a minority of wrong clocks cannot move the estimate far. If the local clock is within tolerance of that choice, follow uses
// the local clock instead, because reading it involves no network delay.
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
