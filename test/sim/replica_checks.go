package sim

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/test/chaos/promotion"
)

const (
	// progressTime bounds the wait for a confirm, a copy or a declaration while a node is down. A client can take callTimeout to reconnect.
	progressTime = 25 * time.Second
	// repairTime bounds the wait for readiness, for replica counts and for the removal of groups.
	repairTime = 90 * time.Second

	defaultReplicas = 3
)

// within repeats a check until it passes.
func within(limit time.Duration, what string, check func() error) error {
	for began := time.Now(); ; time.Sleep(500 * time.Millisecond) {
		err := check()
		if err == nil {
			return nil
		}
		if time.Since(began) > limit {
			return fmt.Errorf("%s: gave up after %v: %w", what, time.Since(began), err)
		}
	}
}

func awaitReady(m *Machine) error {
	return within(repairTime, "wait until "+m.Name+" is ready", func() error {
		if n := m.Node(); n != nil {
			return n.Readiness()
		}
		return errors.New("it has not started")
	})
}

func (m *Machine) hasID(serverID string) bool { return strings.HasPrefix(serverID, m.Name+"@") }

// hasMajority reports whether a group keeps its majority without some machines, both with its present and its planned replicas.
func hasMajority(g control.Group, without ...*Machine) bool {
	return !slices.ContainsFunc([][]string{g.Replicas, g.Target}, func(ids []string) bool {
		left := slices.Clone(ids)
		for _, m := range without {
			left = slices.DeleteFunc(left, m.hasID)
		}
		return len(ids) > 0 && len(left) <= len(ids)/2
	})
}

// isGrownDefault reports whether a standby has grown a group of the default size. Such a group stays after a promotion, as if an operator
// had grown it. New queues that join it get its count, and its node may need another group for the copies that keep the default count.
func isGrownDefault(g control.Group) bool { return g.Size == defaultReplicas && len(g.Target) > g.Size }

// status returns the view of the first running node.
func (c region) status() control.Status {
	for _, m := range c.Machines {
		if n := m.Node(); n != nil {
			return n.Status()
		}
	}
	return control.Status{}
}

// placement returns zero values if the queue does not exist.
func (c region) placement(name string) (id queue.ID, group control.Group) {
	s := c.status()
	for _, q := range s.Queues {
		for _, g := range s.Groups {
			if q.Name == name && q.Group == g.ID {
				return queue.ID(q.ID), g
			}
		}
	}
	return 0, control.Group{}
}

// nextSeq returns the highest next sequence number among the running replicas of a queue.
func (c region) nextSeq(name string) (next uint64) {
	id, group := c.placement(name)
	for _, m := range c.Machines {
		if n := m.Node(); n != nil {
			for _, g := range n.Replicas() {
				g.Locked(func(s *queue.State) {
					if q := s.Queue(id); q != nil && g.ID() == group.ID {
						next = max(next, q.NextSeq())
					}
				})
			}
		}
	}
	return next
}

// stranded returns the queues that have no majority in c without some machines.
func (k *replicaCampaign) stranded(c region, without ...*Machine) []*countedQueue {
	return slices.DeleteFunc(slices.Clone(k.queues), func(q *countedQueue) bool {
		_, g := c.placement(q.name)
		return hasMajority(g, without...)
	})
}

// available returns the queues that have a majority in both clusters. It omits those that are being deleted.
func (k *replicaCampaign) available() []*countedQueue {
	down := slices.DeleteFunc(slices.Concat(k.east.Machines, k.west.Machines), func(m *Machine) bool { return m.running() != nil })
	stranded := slices.Concat(k.stranded(k.east, down...), k.stranded(k.west, down...))
	return slices.DeleteFunc(slices.Clone(k.queues), func(q *countedQueue) bool { return q.deleting || slices.Contains(stranded, q) })
}

// checkProgress requires new confirms for each available queue, and then requires that its copy has those messages.
func (k *replicaCampaign) checkProgress() error {
	began, confirms, positions := time.Now(), map[*countedQueue]int{}, map[*countedQueue]uint64{}
	for _, q := range k.queues {
		confirms[q] = q.confirms()
	}
	err := within(progressTime, "wait for confirms", func() error {
		for _, q := range k.available() {
			if q.confirms() < confirms[q]+2 { // the first one may have been on its way
				return fmt.Errorf("%s has a majority in both clusters, but no new confirms", q.name)
			}
			if positions[q] = k.primary.Load().nextSeq(q.name); positions[q] == 0 { // as during the switch of a move
				return fmt.Errorf("no replica has %s", q.name)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	k.stats["progress checks"] += len(positions)
	return within(progressTime, "wait for the copies", func() error {
		status, err := k.standby.site.Status(k.tb.Context(), slices.Index(k.standby.Machines, k.standby.drawRunning(k.rng)))
		if err != nil {
			return err
		}
		for _, q := range k.available() {
			if copied := k.standby.nextSeq(q.name); copied < positions[q] {
				return fmt.Errorf("the copy of %s is at %d instead of %d: %s", q.name, copied, positions[q], promotion.Describe(status))
			}
		}
		if !status.OthersRecoveryPoint.After(began) && (status.RecoveryPoint == nil || !status.RecoveryPoint.After(began)) {
			return errors.New("no recovery point has advanced: " + promotion.Describe(status))
		}
		return nil
	})
}

// checkCounts requires that both clusters have exactly the campaign's queues, with their replica counts.
func (k *replicaCampaign) checkCounts() error {
	want := map[string]int{}
	for _, q := range k.queues {
		want[q.name] = q.count
	}
	return within(repairTime, "wait for the replica counts", func() error {
		return errors.Join(k.hasCounts(k.east, want), k.hasCounts(k.west, want))
	})
}

func (k *replicaCampaign) hasCounts(c region, want map[string]int) error {
	for name, count := range want {
		_, g := c.placement(name)
		has, wanted := len(g.Replicas), min(count, len(c.Machines))
		if has < wanted || (has > wanted && c != k.standby) { // a copy cannot move to a smaller group
			return fmt.Errorf("%s on %s has %d replicas instead of %d, in %+v", name, c.site.Name, has, wanted, g)
		}
	}
	var export struct {
		Exact struct {
			Queues []struct {
				Name     string
				Replicas int
			} `json:"replicated_queues"`
		}
	}
	if err := c.site.JSON(k.tb.Context(), 0, http.MethodGet, "/api/definitions?exact=true", nil, &export); err != nil {
		return err
	}
	got := map[string]int{}
	for _, q := range export.Exact.Queues {
		got[q.Name] = q.Replicas
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("%s exports the counts %v instead of %v", c.site.Name, got, want)
	}
	return nil
}

// awaitOwnGroups waits for the moves that follow a switchover. They take each queue from a group that the standby has grown to a group
// of its own size, which may be on other nodes. A queue stays while the cluster has too few nodes for it.
func (k *replicaCampaign) awaitOwnGroups() error {
	return within(repairTime, "wait for the moves after a switchover", func() error {
		c := k.primary.Load()
		for _, q := range k.queues {
			if _, g := c.placement(q.name); g.Size != q.count && q.count <= len(c.Machines) && !isGrownDefault(g) {
				return fmt.Errorf("%s has the count %d, but is in %+v", q.name, q.count, g)
			}
		}
		return nil
	})
}

// checkGroups requires that each cluster has only its default groups and those with a queue, and that no node has another replica.
func (k *replicaCampaign) checkGroups() error {
	return within(repairTime, "wait for the removal of empty groups", func() error {
		return errors.Join(k.east.hasOnlyNeededGroups(), k.west.hasOnlyNeededGroups())
	})
}

func (c region) hasOnlyNeededGroups() error {
	s, listed, usual, most := c.status(), map[uint64]bool{}, 0, c.groupsPerNode*len(c.Machines)
	for _, g := range s.Groups {
		if listed[g.ID] = true; isGrownDefault(g) {
			most++
		}
		if g.Size == defaultReplicas {
			usual++
		} else if !slices.ContainsFunc(s.Queues, func(q control.Queue) bool { return q.Group == g.ID }) {
			return fmt.Errorf("%s keeps the empty group %+v", c.site.Name, g)
		}
	}
	if usual > most {
		return fmt.Errorf("%s has %d groups of the default size instead of %d: %+v", c.site.Name, usual, most, s.Groups)
	}
	for _, m := range c.Machines {
		n := m.Node()
		if n == nil {
			return errors.New(m.Name + " is not running")
		}
		for _, g := range n.Replicas() {
			if !listed[g.ID()] {
				return fmt.Errorf("%s keeps a replica of the removed group %d: %+v", m.Name, g.ID(), g.Status())
			}
		}
	}
	return nil
}

// checkMessages stops the clients, and compares both clusters with their histories.
func (k *replicaCampaign) checkMessages() error {
	k.stopClients()
	if err := k.standby.site.CatchUp(k.tb.Context()); err != nil {
		return err
	}
	for _, c := range []region{*k.primary.Load(), k.standby} {
		contents, err := c.site.Contents(k.tb.Context(), 0, "/", "")
		if err != nil {
			return err
		}
		for _, q := range k.queues {
			if err := q.check(contents[q.name]); err != nil {
				return fmt.Errorf("%s on %s: %w", q.name, c.site.Name, err)
			}
			k.stats["confirmed messages"] += len(q.confirmed)
		}
	}
	return nil
}

// checkCoverage fails a run that has left out something that every run must do.
func (k *replicaCampaign) checkCoverage() error {
	return k.stats.Require("declared with 1", "declared with 2", "declared with 3", "declared with 5", "changes", "deletions",
		"switchovers", "progress checks", "confirmed messages")
}

// Require returns an error if one of the named counts is 0.
func (s ReplicaStats) Require(names ...string) error {
	for _, name := range names {
		if s[name] == 0 {
			return fmt.Errorf("no %q among %v", name, s)
		}
	}
	return nil
}
