package ctl

import (
	"errors"
	"net/http"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cmd/control"
)

// joiningCommands make a cluster of nodes that were started each on its own, and take one out again.
func joiningCommands() []*command {
	return []*command{
		{
			use: "join_cluster [--disc | --ram] <existing_cluster_member>", least: 1, most: 1, section: clustering, of: inCtl, patience: 120,
			short: "Makes a node that is alone and empty a member of the cluster of another",
			long: "It stands between stop_app and start_app. The other is named as rabbit@host or host, if it gossips on the same port, or as host:port, and must have the same secret. " +
				"Nothing is changed unless it answers. A node that has seeds joins by itself.",
			flags: func(f *pflag.FlagSet) {
				f.Bool("disc", false, "it keeps its data on disk, as every node does")
				f.Bool("ram", false, "the same here")
			},
			run: joinCluster,
		},
		{
			use: "reset", section: clustering, of: inCtl, patience: 600, short: "Takes the node out of its cluster, and makes it a new one",
			long: "It stands between stop_app and start_app. The node's replicas move to the others first, so no message of a durable queue is lost; a node that is alone and not empty is refused. " +
				"A member that has seeds joins their cluster again.",
			run: func(c *call, _ []string) error { return c.reset("Resetting node %s ...", false) },
		},
		{
			use: "force_reset", section: clustering, of: inCtl, patience: 600, short: "Resets the node, also where that deletes messages and definitions",
			long: "A member leaves its cluster as with reset if it can. If it cannot, forget_cluster_node has to remove it there, or force_standalone_khepri_boot where the others are no majority.",
			run:  func(c *call, _ []string) error { return c.reset("Forcefully resetting node %s ...", true) },
		},
	}
}

func (c *call) reset(banner string, force bool) error {
	name, err := c.nodeName()
	if err != nil {
		return err
	}
	c.banner(banner, name)
	return c.renew("/reset", control.Renewal{Force: force})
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
	return c.renew("/join", control.Renewal{Other: args[0]})
}

// renew tells the node to begin anew, and waits until it has.
func (c *call) renew(path string, order control.Renewal) error {
	before, err := c.node.Status(c.ctx)
	if err != nil {
		return err
	}
	var needless string
	switch err := c.node.Post(c.ctx, path, order, &needless); {
	case err != nil || c.dryRun:
		return c.notRenewed(err)
	case needless != "":
		return c.message(needless)
	}
	return c.succeeded(c.until(func() (bool, error) {
		now, err := c.node.Status(c.ctx)
		switch {
		case err != nil || !now.Ready || now.ID == before.ID && now.Epoch == before.Epoch:
			return false, c.ctx.Err()
		case now.ID == before.ID:
			return false, &failure{code: exitUnavailable, text: "Nothing is changed: something was made on the node, or another has joined it, meanwhile"}
		case order.Other != "" && len(now.Nodes) < 2:
			return false, &failure{code: exitUnavailable, text: "The node has not found the cluster of " + order.Other + " again, and is on its own: its log says more"}
		}
		return true, nil
	}))
}

// notRenewed gives the node's refusals their exit codes.
func (c *call) notRenewed(err error) error {
	r, refused := errors.AsType[*control.Refusal](err)
	switch {
	case refused && r.Code == http.StatusPreconditionRequired:
		return &failure{code: exitUsage, bare: true, text: "Error: this command requires the 'rabbit' app to be stopped on the target node. Stop it with 'rabbitmqctl stop_app'.\n" +
			"Arguments given:\n\t" + strings.Join(c.typed, " ")}
	case refused && r.Code == http.StatusPreconditionFailed:
		return unsupported(r.Reason)
	}
	return err
}
