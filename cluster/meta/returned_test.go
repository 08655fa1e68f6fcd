package meta

import (
	"testing"
	"time"
)

func TestReturningProcessIsNoLongerPresumedDead(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.startThreeVoters(nil)
		away := c.follower()
		c.isolate(away)
		time.Sleep(20 * time.Second)
		if n, _ := c.leader().running().Node(away.id()); !n.Ended {
			t.Fatal("an isolated node is not given up after 20 s")
		}
		c.isolate()
		time.Sleep(10 * time.Second)
		if n, _ := c.leader().running().Node(away.id()); n.Ended {
			t.Error("a node is still given up 10 s after it returned")
		}
	})
}
