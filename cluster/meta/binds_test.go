package meta

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/topology"
)

// deletionIsCommitted declares and deletes the auto-delete queue "reply". It reports whether the deletion proposed a command.
func (n *simNode) deletionIsCommitted(t *testing.T, beforeDeletion func()) bool {
	t.Helper()
	m := n.running()
	proposed := func() uint64 {
		m.proposer.proposals.mu.Lock()
		defer m.proposer.proposals.mu.Unlock()
		return m.proposer.proposals.last
	}
	r, err := m.Change(t.Context(), topology.DeclareQueue{Queue: topology.Queue{
		VHost: "/", Name: "reply", AutoDelete: true, Home: n.id(), HomeEpoch: n.process(),
	}})
	must(t, err)
	beforeDeletion()
	before := proposed()
	_, err = m.Change(t.Context(), topology.DeleteQueue{VHost: "/", Name: "reply", ID: r.Queue.ID})
	must(t, err)
	return proposed() > before
}

func TestBindToAnotherQueueDoesNotDelayADeletion(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.startThreeVoters(nil)
		home, binder := c.leader(), c.follower().running()
		_, err := binder.Change(t.Context(), declare("q"))
		must(t, err)
		c.setLatency(time.Millisecond)
		for round := range 10 {
			bound := make(chan error, 1)
			committed := home.deletionIsCommitted(t, func() {
				go func() {
					_, err := binder.Change(t.Context(), bindTo("q", strconv.Itoa(round)))
					bound <- err
				}()
			})
			must(t, <-bound)
			if committed {
				t.Fatal("the deletion waited for a commit")
			}
		}
	})
}

func TestDeletionIsCommittedWhileAnAbandonedBindCanCommit(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.startThreeVoters(nil)
		home, binder := c.leader(), c.follower().running()
		c.setLatency(time.Millisecond)
		abandonBind := func(queue string) func() {
			return func() {
				canceled, cancel := context.WithCancel(t.Context())
				cancel()
				if _, err := binder.Change(canceled, bindTo(queue, "key")); err == nil {
					t.Fatal("a canceled bind succeeded")
				}
			}
		}
		if home.deletionIsCommitted(t, abandonBind("other")) {
			t.Error("an abandoned bind to another queue made the deletion wait for a commit")
		}
		if !home.deletionIsCommitted(t, abandonBind("reply")) {
			t.Error("the deletion was acknowledged while a bind to the queue could still commit")
		}
		_, err := binder.Change(t.Context(), declare("q"))
		must(t, err)
		if home.deletionIsCommitted(t, func() {}) {
			t.Error("the deletion waited for a commit although the abandoned bind can no longer commit")
		}
	})
}
