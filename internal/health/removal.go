package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// PlacedQueue is a queue with its queue group. A queue without replicas has group 0, and is on Node.
type PlacedQueue struct {
	Name, VHost, Node string
	Group             uint64
}

// RemovalLosses describes the queues of which a node may hold the last copy of some messages. With replaced, only its earlier data
// directories count. It reads only the groups' IDs and ReplicaFacts.
func RemovalLosses(groups []Group, queues []PlacedQueue, node string, replaced bool) (losses []string) {
	names := make(map[uint64][]string)
	for _, q := range queues {
		if q.Group != 0 || (q.Node == node && !replaced) {
			names[q.Group] = append(names[q.Group], fmt.Sprintf("'%s' in vhost '%s'", q.Name, q.VHost))
		}
	}
	if names[0] != nil {
		losses = append(losses, fmt.Sprintf("removing %s deletes its non-durable queues. Queues: %s. Other copies: none.", node, strings.Join(names[0], ", ")))
	}
	goes := func(r Replica) bool { return r.Node == node && !(replaced && r.Reported) }
	for _, g := range groups {
		var intact []string
		complete := false
		for _, r := range g.Replicas {
			if !goes(r) && r.Reported && r.Voter && !r.Corrupt {
				intact, complete = append(intact, r.Node), complete || r.MissingSegments == 0
			}
		}
		if slices.ContainsFunc(g.Replicas, goes) && (!complete || len(intact) <= len(g.Replicas)/2) {
			losses = append(losses, fmt.Sprintf("--force gives up a replica on %s that may have the only copy of messages in queue group %d. "+
				"Queues: %s. Other running replicas: %s.",
				node, g.ID, cmp.Or(strings.Join(names[g.ID], ", "), "none listed"), cmp.Or(strings.Join(intact, ", "), "none")))
		}
	}
	return losses
}
