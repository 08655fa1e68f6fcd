package meta

import (
	"math/rand/v2"
	"testing"

	"github.com/warrenmq/warren/broker/topology"
)

func TestReadWaitsForEveryEntryThatConcernsItsVHost(t *testing.T) {
	r, vhosts := rand.New(rand.NewPCG(1, 1)), []string{"", "a", "b", "c"}
	var d definedIndex
	last, skipped := make(map[string]uint64), 0
	for index := uint64(1); index < 2000; index++ {
		var eff effects
		for range r.IntN(3) {
			eff.changes = append(eff.changes, topology.Change{VHost: vhosts[r.IntN(len(vhosts))]})
		}
		switch r.IntN(10) {
		case 0:
			eff.permitted = []string{"user"}
		case 1:
			eff.limited = []string{"user"}
		}
		d.record(index, &eff)
		for _, vhost := range vhosts {
			concerned := len(eff.permitted)+len(eff.limited) > 0
			for _, c := range eff.changes {
				concerned = concerned || vhost == "" || c.VHost == "" || c.VHost == vhost
			}
			if concerned {
				last[vhost] = index
			}
			if got := d.of(vhost); got < last[vhost] || got > index {
				t.Fatalf("after entry %d, a read of %q waits for %d, but entry %d concerns it", index, vhost, got, last[vhost])
			} else if got < d.of("") {
				skipped++
			}
		}
	}
	if skipped == 0 {
		t.Error("every read waited for the last entry")
	}
}
