package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

func transferLeadership() *command {
	var group bool
	return &command{
		use: "transfer_leadership [--vhost <vhost>] [--group] <queue> <node>", minArgs: 2, maxArgs: 2, section: replication, tools: inQueues | inStreams,
		short: "Moves a queue's leader to a node",
		long: "The command returns when the node is the leader. " +
			"The node remains the preferred leader until the next `rebalance`, even if it leads more queues than other nodes. " + groupsShared +
			" To move only one queue, use `move_queue`.",
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&group, "group", false, "treat <queue> as a queue group ID instead of a queue name")
		},
		run: func(c *call, args []string) error {
			if group {
				return c.succeeded(transferGroup(c, args[0], args[1]))
			}
			return c.succeeded(transferQueue(c, args[0], args[1]))
		},
	}
}

func transferQueue(c *call, queue, node string) error {
	c.out.banner("Transferring leadership of queue %s to node %s...", queue, node)
	err := c.node.Send(c.ctx, http.MethodPut, control.Path("queues", "quorum", c.vhost, queue, "leader"), map[string]string{"node": node})
	if err != nil {
		return replicaFailure(c, err, queue)
	}
	return awaitLeader(c, node, func() (string, error) {
		var q struct{ Leader string }
		err := c.node.Get(c.ctx, control.Path("queues", c.vhost, queue)+"?columns=leader", &q)
		return q.Leader, replicaFailure(c, err, queue)
	})
}

func transferGroup(c *call, group, node string) error {
	c.out.banner("Transferring leadership of group %s to node %s...", group, node)
	missing := &failure{code: exitData, text: fmt.Sprintf("Queue group '%s' was not found. cluster_status lists the queue groups.", group)}
	if err := c.node.Send(c.ctx, http.MethodPut, control.Path("warren", "groups", group, "leader"), map[string]string{"node": node}); err != nil {
		return orMissing(err, missing)
	}
	id, err := strconv.ParseUint(group, 10, 64)
	if err != nil {
		return missing
	}
	return awaitLeader(c, node, func() (string, error) {
		var groups []struct {
			ID     uint64
			Leader string
		}
		if err := c.node.Get(c.ctx, control.Path("warren", "groups")+"?columns=id,leader", &groups); err != nil {
			return "", err
		}
		for _, g := range groups {
			if g.ID == id {
				return g.Leader, nil
			}
		}
		return "", missing
	})
}

// awaitLeader waits for a transfer that the node has accepted. The node responds as soon as it has stored the preferred leader.
func awaitLeader(c *call, node string, leader func() (string, error)) error {
	if c.dryRun {
		return nil
	}
	err := c.until(func() (bool, error) {
		current, err := leader()
		return current == node, err
	})
	if err != nil && errors.Is(c.ctx.Err(), context.DeadlineExceeded) {
		return &failure{
			code: exitTempFail, text: fmt.Sprintf("Node %s is the preferred leader, but has not become the leader within %v seconds.", node, c.timeout),
			remedy: "the transfer continues when the node is running, is not in maintenance mode and has caught up. quorum_status shows its replica.",
		}
	}
	return err
}
