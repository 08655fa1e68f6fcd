//go:build system

package cluster

import (
	"fmt"
	"testing"
)

// If there are as many zones as replicas, each replica of a group is in a different zone. This holds even for zones of unequal size.
func TestReplicasAreSpreadOverZones(t *testing.T) {
	t.Parallel()
	ctx := guarded(t)
	w := NewForTest(t, Options{Size: 4})
	zones := map[string]string{"n1": "east", "n2": "east", "n3": "west", "n4": "north"}
	for _, n := range w.Nodes {
		n.Use("--zone", zones[n.Name])
	}
	must(t, w.Start(ctx))
	err := w.Await(ctx, func(all []Status) string {
		if n := len(all[0].Groups); n < 4*len(w.Nodes) {
			return fmt.Sprintf("there are %d groups", n)
		}
		names := make(map[string]string)
		for _, n := range all[0].Nodes {
			names[n.ID] = n.Name
		}
		for _, g := range all[0].Groups {
			in := make(map[string]int)
			for _, id := range g.Replicas {
				in[zones[names[id]]]++
			}
			if len(in) != 3 || len(g.Replicas) != 3 {
				return fmt.Sprintf("group %d is in the zones %v", g.ID, in)
			}
		}
		return ""
	})
	if err != nil {
		t.Error(err)
	}
}
