package ctl

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/ctl/internal/discard"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/remedy"
)

// stillRunningHint is appended to RabbitMQ's error text for removing a running node. RabbitMQ users would fix that error with stop_app, but
// in Warren, stop_app only enters maintenance mode and the node keeps running.
const stillRunningHint = "\nIn Warren, stop_app is not enough: the node's process must have exited. " +
	"To remove a running node, use warrenctl remove_node."

// memberCommands returns the commands that manage cluster members.
func memberCommands() []*command {
	var force, offline, replaced bool
	return []*command{
		removeNodeCommand(),
		{
			use: "forget_cluster_node [--force] [--offline] [--replaced] <existing_cluster_member_node>", minArgs: 1, maxArgs: 1, section: clustering, tools: inCtl,
			defaultTimeout: removalTimeout, short: "Removes a stopped node from the cluster and re-creates its replicas on other nodes",
			long: "The command returns when the new replicas are up to date, or when no node is available to hold them. " +
				"If it times out (exit code 75), the node has been removed, and `warrenctl remove_node` with the same name keeps waiting.\n\n" +
				"With --replaced, the node stays a member. The command removes only its earlier data directories, returns at once, and is safe to repeat.\n\n" +
				"With --force or --dry-run, it first lists the queues of which the node may hold the last copy.",
			flags: func(f *pflag.FlagSet) {
				f.BoolVar(&force, "force", false, "remove the node even if it appears to be running or holds the only replica of some queues")
				f.BoolVar(&replaced, "replaced", false, "remove only the earlier data directories of a node that has started on another one")
				f.BoolVar(&offline, "offline", false, "ignored; the target node must be running, because removing a node requires a majority")
			},
			run: func(c *call, args []string) error {
				if force || c.dryRun {
					warnEach(c.out.warn, discard.Node(c.ctx, c.node.Client, args[0], replaced))
				}
				if replaced {
					return forgetReplaced(c, args[0], force)
				}
				err := forgetNode(c, args[0], force)
				if offline && errors.Is(err, control.ErrUnreachable) { // RabbitMQ's --offline edits a stopped node's files, which Warren does not support
					return &failure{code: exitUnavailable, text: "--offline is not supported: removing a node requires a running majority of the cluster. " +
						"Start this node (it does not wait for its peers), or run the command on a running node."}
				}
				return err
			},
		},
		{
			use: "await_online_quorum_plus_one", section: clustering, tools: inUpgrade, defaultTimeout: 120,
			short: "Waits until every queue would keep a quorum of up-to-date replicas if the node stopped",
			run: func(c *call, _ []string) error {
				c.out.banner("Will wait for a quorum + 1 of nodes to be online for all quorum queues and streams for %v seconds...",
					c.timeout)
				nodes, err := c.node.nodes()
				if err != nil {
					return err
				}
				if len(nodes) == 1 {
					if c.out.terse() {
						return nil
					}
					return c.out.result("Target node seems to be the only one in a single node cluster, the command does not apply")
				}
				return c.succeeded(c.until(func() (bool, error) { return canStop(c) }))
			},
		},
	}
}

func forgetNode(c *call, name string, force bool) error {
	c.out.banner("Removing node %s from the cluster", name)
	path := control.Path("warren", "nodes", name) + "?wait=false" // the command waits by itself, to show the progress
	if force {
		path += "&force=true"
	}
	err := c.node.Delete(c.ctx, path, "")
	if err == nil && !c.dryRun {
		return c.succeeded(awaitRebuild(c, name, force))
	}
	if r, ok := errors.AsType[*control.Refusal](err); ok && !hasCode(err, errcode.UnknownRoute) {
		switch r.Code {
		case http.StatusConflict:
			err = &failure{code: exitUnavailable,
				text: fmt.Sprintf("RabbitMQ on node %s must be stopped with 'rabbitmqctl -n %s stop_app' before it can be removed"+stillRunningHint, name, name)}
		case http.StatusNotFound:
			err = &failure{code: exitUnavailable, text: "The node selected is not in the cluster.", precise: "Node '" + name + "' is not in the cluster."}
		case http.StatusPreconditionFailed:
			err = remedy.With(&failure{code: exitSoftware, text: r.Reason, remedy: "only if the node can never start again, use --force. " +
				"Messages that only this node has are then lost, and the queue groups may need recover_queues. --dry-run lists the queues."}, remedy.Of(err)...)
		case http.StatusServiceUnavailable:
			err = &failure{code: exitUnavailable, text: r.Reason}
		}
	}
	return c.succeeded(err)
}

func forgetReplaced(c *call, name string, force bool) error {
	c.out.banner("Removing the earlier data directories of node %s from the cluster ...", name)
	var removed struct{ Directories int }
	err := c.node.Request(c.ctx, http.MethodDelete, control.Path("warren", "nodes", name, "replaced")+fmt.Sprint("?force=", force), struct{}{}, &removed)
	if err != nil {
		return orMissing(err, &failure{code: exitUnavailable, text: "Node '" + name + "' is not in the cluster."})
	}
	if removed.Directories == 0 {
		return c.finished(nil, "Node %s has no earlier data directory in the cluster. Nothing was changed.", name)
	}
	return c.finished(nil, "The cluster no longer waits for an earlier data directory of node %s.", name)
}

// hookTimeoutMin is the shortest timeout, in seconds, that marks a wait in a pod as the preStop hook of RabbitMQ's cluster operator.
// A shorter wait ends by itself, and may be a check that a script runs on all nodes at once.
const hookTimeoutMin = 600

// canStop reports whether the node can stop without a queue losing its majority. In the cluster operator's hook, it also reports true if
// the whole cluster is stopping, because the majority will then never return.
func canStop(c *call) (bool, error) {
	names, err := c.node.critical()
	if err != nil || len(names) == 0 {
		return err == nil, err
	}
	if c.timeout < hookTimeoutMin || !c.node.IsLocal() || os.Getenv("KUBERNETES_SERVICE_HOST") == "" {
		return false, nil
	}
	var clusterStops bool
	if err := c.node.Post(c.ctx, "/stopwait", nil, &clusterStops); err != nil {
		return false, fmt.Errorf("announce that the node waits to stop: %w", err)
	}
	if clusterStops {
		c.out.banner("All running nodes are waiting to stop, so the whole cluster is being shut down.")
	}
	return clusterStops, nil
}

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
				"The command refuses to reset a standalone node that has data; use force_reset for that. Both commands list the queues that can lose messages.\n\n" +
				"If the node is configured with seeds, it joins the seed nodes' cluster again after the reset.",
			run: func(c *call, _ []string) error { return resetNode(c, "Resetting node %s ...", false) },
		},
		{
			use: "force_reset", section: clustering, tools: inCtl, defaultTimeout: 600, short: "Resets the node even if that deletes messages and definitions",
			long: "A cluster member first tries to leave its cluster, as it does with reset. If it cannot leave, run forget_cluster_node on a remaining " +
				"node afterward. If the remaining nodes have no majority, run force_standalone_khepri_boot on one of them instead.",
			run: func(c *call, _ []string) error { return resetNode(c, "Forcefully resetting node %s ...", true) },
		},
	}
}

func resetNode(c *call, banner string, force bool) error {
	name, err := c.announce(banner)
	if err != nil {
		return err
	}
	discard.Reset(c.ctx, c.node.Client, c.out.warn, name, force)
	return reinitialize(c, "/reset", control.ResetRequest{Force: force})
}

func joinCluster(c *call, args []string) error {
	name, err := c.node.name()
	if err != nil {
		return err
	}
	c.out.banner("Clustering node %s with %s", name, args[0])
	nodes, err := c.node.nodes()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(nodes, func(n nodeJSON) bool { return n.Name != name && management.MatchesNodeName(n.Name, args[0]) }) {
		return c.out.message("The node is already a member of this cluster")
	}
	return reinitialize(c, "/join", control.ResetRequest{Other: args[0]})
}

// reinitialize requests a reset or a join, and waits until the node has restarted.
func reinitialize(c *call, path string, order control.ResetRequest) error {
	before, err := c.node.Status(c.ctx)
	if err != nil {
		return err
	}
	stranded := order.Force && discard.WarnOfMajority(before, c.out.warn)
	var needless string
	switch err := c.node.Post(c.ctx, path, order, &needless); {
	case err != nil:
		return remedy.With(reinitializeError(c, err), remedy.Of(err)...)
	case needless != "":
		return c.out.message(needless)
	case c.dryRun:
		return nil
	}
	return c.succeeded(c.until(func() (bool, error) {
		now, err := c.node.Status(c.ctx)
		switch self, _ := c.node.Self(c.ctx); {
		case stranded && err == nil && now.ID != before.ID && self != nil && self.Seeded && self.Waiting != "":
			c.out.warn("Node " + self.Name + " has been erased, and waits for " + self.Waiting + ". It can join when the cluster has a majority again.")
			return true, nil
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
func reinitializeError(c *call, err error) error {
	r, refused := errors.AsType[*control.Refusal](err)
	switch {
	case refused && r.Code == http.StatusPreconditionRequired:
		return &failure{code: exitUsage, bare: true,
			text: "Error: this command requires the 'rabbit' app to be stopped on the target node. Stop it with 'rabbitmqctl stop_app'.\n" +
				"Arguments given:\n\t" + strings.Join(c.tool.rawArgs, " ")}
	case refused && r.Code == http.StatusPreconditionFailed:
		return unsupported(r.Reason)
	}
	return err
}
