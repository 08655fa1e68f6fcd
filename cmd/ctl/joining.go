package ctl

import (
	"errors"
	"net/http"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cmd/control"
)

// joiningCommands returns the commands for resetting a node and for joining separately started nodes into a cluster.
func joiningCommands() []*command {
	return []*command{
		{
			use: "join_cluster [--disc | --ram] <existing_cluster_member>", minArgs: 1, maxArgs: 1, section: clustering, tools: inCtl, defaultTimeout: 120,
			short: "Joins an empty standalone node to another node's cluster",
			long: "Run stop_app before this command and start_app after it. Specify the cluster member as rabbit@host or host. " +
				"If its gossip port (7946 by default) differs from this node's, use host:port. Both nodes must have the same cluster secret. " +
				"Nothing changes if the member is unreachable.\n\nA node that is configured with seeds joins automatically and does not need this command.",
			flags: func(f *pflag.FlagSet) {
				f.Bool("disc", false, "ignored; every node stores its data on disk")
				f.Bool("ram", false, "ignored; there are no RAM nodes")
			},
			run: joinCluster,
		},
		{
			use: "reset", section: clustering, tools: inCtl, defaultTimeout: 600, short: "Removes the node from its cluster and resets it to an empty node",
			long: "Run stop_app before this command and start_app after it. The node's replicas move to other nodes first, so durable queues lose no messages. " +
				"The command refuses to reset a standalone node that has data; use force_reset for that.\n\n" +
				"If the node is configured with seeds, it joins the seed nodes' cluster again after the reset.",
			run: func(c *call, _ []string) error { return c.reset("Resetting node %s ...", false) },
		},
		{
			use: "force_reset", section: clustering, tools: inCtl, defaultTimeout: 600, short: "Resets the node even if that deletes messages and definitions",
			long: "A cluster member first tries to leave its cluster, as it does with reset. If it cannot leave, run forget_cluster_node on a remaining " +
				"node afterward. If the remaining nodes have no majority, run force_standalone_khepri_boot on one of them instead.",
			run: func(c *call, _ []string) error { return c.reset("Forcefully resetting node %s ...", true) },
		},
	}
}

func (c *call) reset(banner string, force bool) error {
	name, err := c.nodeName()
	if err != nil {
		return err
	}
	c.banner(banner, name)
	return c.reinitialize("/reset", control.Renewal{Force: force})
}

func joinCluster(c *call, args []string) error {
	name, err := c.nodeName()
	if err != nil {
		return err
	}
	c.banner("Clustering node %s with %s", name, args[0])
	nodes, err := c.nodes()
	if err != nil {
		return err
	}
	for _, n := range nodes {
		if n.Name != name && management.IsCalled(n.Name, args[0]) {
			return c.message("The node is already a member of this cluster")
		}
	}
	return c.reinitialize("/join", control.Renewal{Other: args[0]})
}

// reinitialize requests a reset or a join, and waits until the node has restarted.
func (c *call) reinitialize(path string, order control.Renewal) error {
	before, err := c.node.Status(c.ctx)
	if err != nil {
		return err
	}
	var needless string
	switch err := c.node.Post(c.ctx, path, order, &needless); {
	case err != nil || c.dryRun:
		return c.reinitializeError(err)
	case needless != "":
		return c.message(needless)
	}
	return c.succeeded(c.until(func() (bool, error) {
		now, err := c.node.Status(c.ctx)
		switch {
		case err != nil || !now.Ready || (now.ID == before.ID && now.Epoch == before.Epoch):
			return false, c.ctx.Err()
		case now.ID == before.ID:
			return false, &failure{code: exitUnavailable,
				text: "Nothing was changed, because definitions were added to the node or another node joined it while the command was running."}
		case order.Other != "" && len(now.Nodes) < 2:
			return false, &failure{code: exitUnavailable, text: "The node could not join the cluster of " +
				order.Other + " and is running standalone. See the node's log for details."}
		}
		return true, nil
	}))
}

// reinitializeError maps the node's error responses to exit codes.
func (c *call) reinitializeError(err error) error {
	r, refused := errors.AsType[*control.Refusal](err)
	switch {
	case refused && r.Code == http.StatusPreconditionRequired:
		return &failure{code: exitUsage, bare: true,
			text: "Error: this command requires the 'rabbit' app to be stopped on the target node. Stop it with 'rabbitmqctl stop_app'.\n" +
				"Arguments given:\n\t" + strings.Join(c.rawArgs, " ")}
	case refused && r.Code == http.StatusPreconditionFailed:
		return unsupported(r.Reason)
	}
	return err
}
