package ctl

import (
	"slices"

	"github.com/warrenmq/warren/cmd/control"
)

// Moving replicas and leaders takes time. On a terminal, a command shows a progress bar and waits for the move to finish. In a script, the
// command returns immediately, like RabbitMQ's tools.

// awaitGroups shows a progress bar until settled reports that all groups are done. Without a terminal, or in a dry run, it does not wait.
func (c *call) awaitGroups(what string, settled func() (done, all int, err error)) error {
	if !isTerminal(c.Err) || c.dryRun {
		return nil
	}
	before, all, err := settled()
	if err != nil {
		return err
	}
	ended := c.showProgress(what, func() (int, error) {
		done, _, err := settled()
		return done, err
	}, all-before)
	defer ended()
	return c.until(func() (bool, error) {
		done, all, err := settled()
		return done == all, err
	})
}

// awaitReplicas waits until every group has its replicas on the planned nodes. It waits only on a terminal.
func (c *call) awaitReplicas() error {
	return c.awaitGroups("moving replicas", func() (done, all int, err error) {
		s, err := c.ownStatus()
		if err != nil || s == nil {
			return 0, 0, err
		}
		for _, g := range s.Groups {
			have, want := slices.Sorted(slices.Values(g.Replicas)), slices.Sorted(slices.Values(g.Target))
			if slices.Equal(have, want) {
				done++
			}
		}
		return done, len(s.Groups), nil
	})
}

// showRebalanceProgress shows a progress bar until the returned function is called. A group counts as done once its preferred node is the
// leader. It also counts as done if that node is ineligible for leadership.
func (c *call) showRebalanceProgress() (ended func()) {
	if !isTerminal(c.Err) || c.dryRun {
		return func() {}
	}
	nodes, err := c.nodes()
	var groups []struct{ Leader, Preferred string }
	if err != nil || c.node.Get(c.ctx, control.Path("warren", "groups"), &groups) != nil {
		return func() {} // skip the progress bar, and leave error reporting to the rebalance request
	}
	first := true
	return c.showProgress("moving leaders", func() (done int, err error) {
		if first { // report 0 first, because showProgress subtracts the first count from all later counts
			first = false
			return 0, nil
		}
		err = c.node.Get(c.ctx, control.Path("warren", "groups"), &groups)
		for _, g := range groups {
			takes := slices.ContainsFunc(nodes, func(n nodeJSON) bool {
				return n.Name == g.Preferred && n.Running && !n.BeingDrained && !n.DiskFreeAlarm
			})
			if g.Leader == g.Preferred || !takes {
				done++
			}
		}
		return done, err
	}, len(groups))
}

// showDrainProgress shows a draining node's leadership transfers until the returned function is called.
func (c *call) showDrainProgress(node string) (ended func()) {
	given := func() (int, error) {
		var cluster struct {
			Nodes []struct {
				Name  string
				Leads int
			}
		}
		err := c.node.Get(c.ctx, control.Path("warren", "cluster"), &cluster)
		for _, n := range cluster.Nodes {
			if n.Name == node {
				return -n.Leads, err
			}
		}
		return 0, err
	}
	if !isTerminal(c.Err) || c.dryRun {
		return func() {}
	}
	before, err := given()
	if err != nil {
		return func() {}
	}
	return c.showProgress("transferring leadership", given, -before)
}
