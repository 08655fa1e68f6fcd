package management

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker/topology"
)

// An owner that was found is asked about no more, until a node comes or goes, or one that was lost turns up.
func TestAnOrderByOwnersIsKept(t *testing.T) {
	w := newLedWorld(t)
	for i, owner := range []string{"b", "a", "c"} {
		w.declare(topology.Queue{VHost: "/", Name: fmt.Sprint("q", i), Group: 1, Exclusive: true, Owner: owner})
	}
	for _, c := range []struct {
		when, silent, lost, first string
		asked                     int
	}{
		{"at first", "n2", "c", "q2", 3},
		{"while one is lost", "n2", "c", "q2", 1},
		{"when it turns up", "n2", "", "q1", 1 + 3},
		{"from then on", "n2", "", "q1", 0},
		{"when a node comes", "", "b", "q0", 2 * 3},
	} {
		w.silent, w.lostOwner, w.ownersAsked = c.silent, c.lost, 0
		w.steps([]step{{"GET /api/queues?page=1&page_size=1&columns=name&disable_stats=true&sort=owner_pid_details.name", 200, `"items":[{"name":"` + c.first + `"}]`}})
		if w.ownersAsked != c.asked {
			t.Errorf("%s: %d owners are asked about, want %d", c.when, w.ownersAsked, c.asked)
		}
	}
}
