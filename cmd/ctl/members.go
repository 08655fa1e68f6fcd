package ctl

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

// stillRunningHint is appended to RabbitMQ's error text for removing a running node. RabbitMQ users would fix that error with stop_app, but
// in Warren, stop_app only enters maintenance mode and the node keeps running.
const stillRunningHint = "\nIn Warren, stop_app is not enough: the node's process must have exited. " +
	"To remove a running node, use warrenctl remove_node."

// memberCommands returns the commands that manage cluster members.
func memberCommands() []*command {
	var force, offline bool
	return []*command{
		removeNodeCommand(),
		{
			use: "forget_cluster_node [--force] [--offline] <existing_cluster_member_node>", minArgs: 1, maxArgs: 1, section: clustering, tools: inCtl,
			defaultTimeout: removalTimeout, short: "Removes a stopped node from the cluster and re-creates its replicas on other nodes",
			long: "The command returns when the new replicas are up to date, or when no node is available to hold them. " +
				"If it times out (exit code 75), the node has been removed, and `warrenctl remove_node` with the same name keeps waiting.",
			flags: func(f *pflag.FlagSet) {
				f.BoolVar(&force, "force", false, "remove the node even if it appears to be running or holds the only replica of some queues")
				f.BoolVar(&offline, "offline", false, "ignored; the target node must be running, because removing a node requires a majority")
			},
			run: func(c *call, args []string) error {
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
				c.banner("Will wait for a quorum + 1 of nodes to be online for all quorum queues and streams for %v seconds...", c.timeout)
				nodes, err := c.nodes()
				if err != nil {
					return err
				}
				if len(nodes) == 1 {
					if c.terse() {
						return nil
					}
					return c.result("Target node seems to be the only one in a single node cluster, the command does not apply")
				}
				return c.succeeded(c.until(c.canStop))
			},
		},
	}
}

// awaitEvery is the polling interval of commands that wait.
const awaitEvery = 200 * time.Millisecond

// until calls the condition function repeatedly. It stops when the function returns true or an error, or when the command times out.
func (c *call) until(holds func() (bool, error)) error {
	for {
		if done, err := holds(); done || err != nil {
			return err
		}
		if err := c.pause(awaitEvery); err != nil {
			return err
		}
	}
}

// critical lists the queues and components that would lose their quorum, or have to wait for a lagging replica, if this node stopped.
func (c *call) critical() (names []string, err error) {
	_, err = c.node.Read(c.ctx, control.Path("health", "checks", "node-is-quorum-critical"))
	r, refused := errors.AsType[*control.Refusal](err)
	if !refused || r.Code != http.StatusServiceUnavailable {
		return nil, err
	}
	var found struct {
		Queues []struct {
			Name string `json:"readable_name"`
		}
	}
	if json.Unmarshal(r.Body, &found) != nil || len(found.Queues) == 0 {
		return nil, err // the request itself failed, so the check has no result
	}
	for _, q := range found.Queues {
		names = append(names, q.Name)
	}
	return names, nil
}

func forgetNode(c *call, name string, force bool) error {
	c.banner("Removing node %s from the cluster", name)
	path := control.Path("warren", "nodes", name) + "?wait=false" // the command waits by itself, to show the progress
	if force {
		path += "&force=true"
	}
	err := c.node.Delete(c.ctx, path, "")
	if err == nil && !c.dryRun {
		return c.succeeded(awaitRebuild(c, name))
	}
	if r, ok := errors.AsType[*control.Refusal](err); ok {
		switch r.Code {
		case http.StatusConflict:
			err = &failure{code: exitUnavailable,
				text: fmt.Sprintf("RabbitMQ on node %s must be stopped with 'rabbitmqctl -n %s stop_app' before it can be removed"+stillRunningHint, name, name)}
		case http.StatusNotFound:
			err = &failure{code: exitUnavailable, text: "The node selected is not in the cluster."}
		case http.StatusPreconditionFailed:
			err = &failure{code: exitSoftware, text: r.Reason, remedy: "only if the node can never start again, use --force. " +
				"Messages that only this node has are then lost, and the queue groups may need recover_queues."}
		case http.StatusServiceUnavailable:
			err = &failure{code: exitUnavailable, text: r.Reason}
		}
	}
	return c.succeeded(err)
}
