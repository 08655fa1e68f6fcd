package chaos

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// plannedFault is one fault with all its random choices.
type plannedFault struct {
	kind faultKind
	// The fields a, b and c are three randomly chosen nodes. The fault targets the first one.
	a, b, c  int
	order    []int // all nodes, beginning with a, b and c
	hold     time.Duration
	gapLimit time.Duration // the longest allowed gap between the confirms of a flow, or 0
	seed     uint64        // seed for the fault's remaining random choices
}

// others returns all nodes except node a.
func (p plannedFault) others() []int { return p.order[1:] }

// victims returns the nodes that may lose their transient queues.
func (p plannedFault) victims() []int { return p.order[:min(p.kind.victims, len(p.order))] }

// aimsAtMetaLeader reports whether node a must be the meta group's leader, on which all clients depend. That is so for every other lasting
// fault, on average.
func (p plannedFault) aimsAtMetaLeader() bool { return p.kind.lasting && p.seed%2 == 0 }

// aimedAt makes the given node the fault's target.
func (p plannedFault) aimedAt(node int) plannedFault {
	p.order = slices.Clone(p.order)
	p.order[slices.Index(p.order, node)] = p.a
	p.order[0] = node
	p.a, p.b, p.c = p.order[0], p.order[1], p.order[2]
	return p
}

func (p plannedFault) String() string {
	switch {
	case p.aimsAtMetaLeader():
		return fmt.Sprintf("%s (a=n%d, the meta leader, b=n%d)", p.kind.name, p.a, p.b)
	case p.kind.lasting, p.kind.counts:
		return fmt.Sprintf("%s (a=n%d b=n%d)", p.kind.name, p.a, p.b)
	}
	return fmt.Sprintf("%s (a=n%d b=n%d, %.1fs)", p.kind.name, p.a, p.b, p.hold.Seconds())
}

// gapLimits holds the longest allowed gaps between the confirms of the failover workload. Peers detect a kill at once, but a pause only by
// a timeout. After kill-all, the gap includes the start of the nodes.
var gapLimits = map[string]time.Duration{"kill": 1500 * time.Millisecond, "pause": 6 * time.Second, "disk-freeze": 10 * time.Second, "kill-all": 15 * time.Second}

// withGapLimit sets the fault's limit. A fault of one node then outlasts the limit, so that only a failover can end the gap in time.
func (p plannedFault) withGapLimit() plannedFault {
	if p.gapLimit = gapLimits[p.kind.name]; p.gapLimit > 0 && p.kind.victims == 1 {
		p.hold = p.gapLimit + 2*time.Second
	}
	return p
}

// plan yields an endless, deterministic sequence of faults. It goes through a shuffled list and reshuffles at the end, so each pass
// includes every kind of fault.
func plan(seed uint64, nodes int, kinds []faultKind) iter.Seq[plannedFault] {
	return func(yield func(plannedFault) bool) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var corrupt corruptNode
		var deck []faultKind
		for _, k := range kinds {
			deck = append(deck, slices.Repeat([]faultKind{k}, k.weight)...)
		}
		for len(deck) > 0 {
			rng.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
			for _, k := range deck {
				order := rng.Perm(nodes)
				corrupt.aim(k, order)
				for i := range order {
					order[i]++
				}
				hold := k.shortest + time.Duration(rng.Float64()*float64(k.longest-k.shortest))
				if !yield(plannedFault{kind: k, a: order[0], b: order[1], c: order[2], order: order, hold: hold, seed: rng.Uint64()}) {
					return
				}
			}
		}
	}
}

// corruptNode is the ID of the node whose log or segment files may hold undetected corruption, or 0. A flipped bit in a sealed segment is found only by a
// later read or scrub, not at startup. Until then, faults that destroy data must hit only this node. Damaging a second replica would leave
// a group without an intact majority, and the group would need a forced recovery.
type corruptNode int

// aim redirects a fault that destroys data to the already corrupt node, if any, by moving that node to order[0]. It then updates n.
func (n *corruptNode) aim(k faultKind, order []int) {
	wipes := strings.HasPrefix(k.name, "wipe")
	if !wipes && !k.reverts && !strings.HasPrefix(k.name, "bit-flip") {
		return
	}
	if i := slices.Index(order, int(*n)-1); i > 0 {
		order[0], order[i] = order[i], order[0]
	}
	switch {
	case wipes:
		*n = 0
	case k.name == "bit-flip", k.name == "bit-flip-old", k.name == "bit-flip-stream":
		*n = corruptNode(order[0] + 1)
	}
}

// The groups of faults, which Config.Faults accepts beside the names of kinds.
const (
	Lasting   = "lasting"   // the faults that stay until the progress check has ended
	Reverts   = "reverts"   // the faults that take disks back in time
	Counts    = "counts"    // the faults that leave queues with few replicas without a majority, while a standby is attached
	Temporary = "temporary" // all others
)

func (k faultKind) group() string {
	switch {
	case k.lasting:
		return Lasting
	case k.reverts:
		return Reverts
	case k.counts:
		return Counts
	}
	return Temporary
}

// FaultNames lists the kinds of faults.
func FaultNames() (names []string) {
	for _, k := range faultKinds() {
		names = append(names, k.name)
	}
	return names
}

func findFault(name string) (faultKind, bool) {
	for _, k := range faultKinds() {
		if k.name == name {
			return k, true
		}
	}
	return faultKind{}, false
}

func selectFaults(names []string) (kinds []faultKind, err error) {
	if len(names) == 0 {
		return faultKinds(), nil
	}
	for _, name := range names {
		if name == Lasting || name == Reverts || name == Counts || name == Temporary {
			kinds = append(kinds, slices.DeleteFunc(faultKinds(), func(k faultKind) bool { return k.group() != name })...)
			continue
		}
		k, ok := findFault(name)
		if !ok {
			return nil, fmt.Errorf("unknown fault %q; choose from %s, %s, %s, %s, %s", name, Lasting, Reverts, Counts, Temporary, strings.Join(FaultNames(), ", "))
		}
		kinds = append(kinds, k)
	}
	return kinds, nil
}
