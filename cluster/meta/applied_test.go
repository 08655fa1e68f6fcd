package meta

import (
	"fmt"
	"testing"
	"time"
)

func TestChangesAreVisibleOnNodesThatServeNoStreams(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		threeNodes(c)
		c.leader().unaryOnly.Store(true)
		c.follower().unaryOnly.Store(true)
		for i := range 9 {
			name, began := fmt.Sprint("q", i), time.Now()
			_, err := c.list()[i%3].running().Apply(t.Context(), declare(name))
			if took := time.Since(began); err != nil || took >= retryPause {
				t.Fatalf("declare %s: %v after %v", name, err, took)
			}
			for _, n := range c.list() {
				if !n.has(name) {
					t.Errorf("%s is not visible on %s", name, n.id())
				}
			}
		}
	})
}

func TestNodeStopsWatchingChangesThatItDoesNotWaitFor(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		threeNodes(c)
		idle := c.follower()
		_, err := idle.running().Apply(t.Context(), declare("first"))
		must(t, err)
		before := idle.streamed.Load()
		for i := range 5 * maxUnusedReports {
			_, err := c.leader().running().Apply(t.Context(), declare(fmt.Sprint("q", i)))
			must(t, err)
		}
		if got := idle.streamed.Load() - before; got > 2*maxUnusedReports {
			t.Errorf("got %d reports from two nodes, want at most %d from each", got, maxUnusedReports)
		}
	})
}
