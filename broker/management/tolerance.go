package management

import "slices"

// toleranceJSON says how many more nodes may fail, whichever they are, before the meta group or
// a queue group loses its majority.
type toleranceJSON struct {
	NodeFailures      int      `json:"node_failures"`
	Metadata          int      `json:"metadata"`           // for the meta group alone; -1 if it has no majority
	LimitingGroups    []uint64 `json:"limiting_groups"`    // queue groups that tolerate no more than NodeFailures
	UnavailableGroups []uint64 `json:"unavailable_groups"` // queue groups that have no majority now
}

// tolerance counts the live voters of every group.
func tolerance(h Health, views []Sight, groups []groupJSON) toleranceJSON {
	t := toleranceJSON{Metadata: max(spareVoters(len(liveMetadataVoters(h, views)), h.MetadataVoters), -1),
		LimitingGroups: []uint64{}, UnavailableGroups: []uint64{}}
	least := t.Metadata
	for i := range groups {
		least = min(least, groups[i].spareVoters())
	}
	t.NodeFailures = max(least, 0)
	for i := range groups {
		switch spare := groups[i].spareVoters(); {
		case spare < 0:
			t.UnavailableGroups = append(t.UnavailableGroups, groups[i].ID)
		case spare == t.NodeFailures:
			t.LimitingGroups = append(t.LimitingGroups, groups[i].ID)
		}
	}
	return t
}

// liveMetadataVoters names the voters of the meta group that have responded and can vote.
func liveMetadataVoters(h Health, views []Sight) (live []string) {
	for _, s := range views {
		if slices.Contains(h.MetadataNodes, s.Node) && !s.MetadataLost {
			live = append(live, s.Node)
		}
	}
	return live
}

// metadataNeeds reports whether the meta group would have no majority without the node.
func metadataNeeds(node string, h Health, views []Sight) bool {
	live := liveMetadataVoters(h, views)
	return slices.Contains(live, node) && spareVoters(len(live), h.MetadataVoters) < 1
}

// spareVoters is the number of live voters beyond a majority; it is negative without a majority.
func spareVoters(live, voters int) int { return live - (voters/2 + 1) }

func (g *groupJSON) spareVoters() int { return spareVoters(g.liveVoters(), len(g.Replicas)) }

func (g *groupJSON) liveVoters() (n int) {
	for i := range g.Replicas {
		if g.Replicas[i].live() {
			n++
		}
	}
	return n
}
