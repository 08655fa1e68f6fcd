package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/remedy"
)

const (
	// removalTimeout is the default time limit, in seconds, of the commands that wait for replicas to be copied.
	removalTimeout = 3600
	// removalEvery is the polling interval during a removal. Each request queries all nodes.
	removalEvery = 500 * time.Millisecond
	// removalRetries is how many consecutive requests may fail while the command waits, for example because the node restarts.
	removalRetries = 20
)

// nodeRemoval is a node's report of a removal.
type nodeRemoval struct {
	Node          string   `json:"node"`
	State         string   `json:"state"`
	Running       bool     `json:"running"`
	Replicas      int      `json:"replicas"`
	PendingGroups []uint64 `json:"pending_groups"`
	Obstacle      string   `json:"obstacle"`
	Remaining     int      `json:"remaining_nodes"`
	CriticalNodes []string `json:"critical_nodes"`

	NonDurable nonDurableQueues `json:"non_durable"`
}

// nonDurableQueues describes the queues that are deleted with a node.
type nonDurableQueues struct {
	Queues   int     `json:"queues"`
	Messages *uint64 `json:"messages"`
	Largest  []struct {
		VHost    string `json:"vhost"`
		Name     string `json:"name"`
		Messages uint64 `json:"messages"`
	} `json:"largest"`
}

func (q *nonDurableQueues) String() string {
	text := fmt.Sprintf("%d non-durable queue(s) with %s", q.Queues, reportedMessages(q.Messages))
	for _, one := range q.Largest {
		text += fmt.Sprintf("\n  queue %q in vhost %q: %s", one.Name, one.VHost, messageCount(one.Messages))
	}
	return text
}

func removeNodeCommand() *command {
	var discard, cancel bool
	return &command{
		use: "remove_node [--delete-non-durable] [--cancel] <node>", minArgs: 1, maxArgs: 1, section: clustering, defaultTimeout: removalTimeout,
		short: "Moves the replicas of a running or dead node to other nodes, then removes the node from the cluster",
		long: "A running node closes its client connections at once, and exits at the end. Its non-durable queues are deleted. " +
			"The command returns when all replicas are up to date, so that the next node can be removed or restarted.\n\n" +
			"The removal continues if the command is interrupted or times out (exit code 75). Run the command again, through any node, to keep waiting. " +
			"It is refused (exit code 69) if a queue would lose its majority. --dry-run makes the same checks.",
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&discard, "delete-non-durable", false, "remove the node even if its non-durable queues have messages")
			f.BoolVar(&cancel, "cancel", false, "stop an unfinished removal and return the node to service")
		},
		run: func(c *call, args []string) error {
			switch {
			case cancel && discard:
				return misuse("--cancel and --delete-non-durable cannot be combined")
			case cancel:
				return cancelRemoval(c, args[0])
			case c.dryRun:
				return previewRemoval(c, args[0], discard)
			}
			return removeNode(c, args[0], discard)
		},
	}
}

func removalPath(node string) string { return control.Path("warren", "nodes", node, "removal") }

func removeNode(c *call, name string, discard bool) error {
	if _, err := c.node.name(); err != nil { // cache the name, because this may be the node that exits
		return err
	}
	c.out.banner("Removing node %s from the cluster ...", name)
	path := removalPath(name)
	if discard {
		path += "?delete_non_durable=true"
	}
	var r nodeRemoval
	if err := c.node.Request(c.ctx, http.MethodPut, path, nil, &r); err != nil {
		return removalFailure(c, err, name)
	}
	if err := r.await(c); err != nil {
		return err
	}
	if r.NonDurable.Queues > 0 {
		c.out.warn(fmt.Sprintf("deleted with node %s: %s", r.Node, &r.NonDurable))
	}
	r.warnOfCriticalNodes(c)
	if c.out.terse() && !c.out.machineReadable() {
		return nil
	}
	return c.out.print(fmt.Sprintf("Node %s was removed. The cluster has %d node(s).", r.Node, r.Remaining), row{
		"result": "ok", "node": c.node.cachedName, "removed": r.Node, "remaining_nodes": r.Remaining, "critical_nodes": r.CriticalNodes, "non_durable": r.NonDurable,
	})
}

func cancelRemoval(c *call, name string) error {
	var r nodeRemoval
	if err := c.node.Get(c.ctx, removalPath(name), &r); err != nil {
		return removalFailure(c, err, name)
	}
	if r.State == "member" {
		c.out.banner("Node %s is not being removed, so there is nothing to cancel.", r.Node)
	} else {
		c.out.banner("Canceling the removal of node %s ...", r.Node)
	}
	err := c.node.Delete(c.ctx, removalPath(name), "") // also for a member, because the report may predate a removal that has just started
	if isMissing(err) {
		return &failure{code: exitUnavailable, text: fmt.Sprintf("Node %s has already been removed.", r.Node),
			remedy: "to add it again, move its data directory aside, which holds its old messages, and start it."}
	}
	return c.succeeded(err)
}

// awaitRebuild waits until the replicas of a forgotten node have been rebuilt.
func awaitRebuild(c *call, name string, forced bool) error {
	r := nodeRemoval{Node: name}
	err := r.await(c)
	if isMissing(err) {
		c.out.warn("this node runs an older version that cannot report when the replicas are rebuilt; " +
			"wait until cluster_status shows no missing replicas before you stop another node")
		return nil
	}
	if forced && r.State == "member" {
		c.out.warn("node " + r.Node + " stays a member, because it has joined with another data directory; " +
			"wait until doctor finds no problem before you stop another node")
		return nil
	}
	if err == nil {
		r.warnOfCriticalNodes(c)
	}
	return err
}

// await updates r until the removal is complete, and prints each change of its progress.
func (r *nodeRemoval) await(c *call) error {
	shown, failures, exits := "", 0, false
	for r.State != "removed" {
		if r.State == "member" {
			return &failure{code: exitUnavailable, text: fmt.Sprintf("Node %s is a member of the cluster: its removal was canceled, or it has joined again.", r.Node)}
		}
		if now := r.progress(); now != shown && r.State != "" && !exits {
			c.out.banner("%s", now)
			shown = now
		}
		exits = exits || (r.State == "leaving" && r.Node == c.node.cachedName)
		err := r.poll(c)
		switch {
		case err == nil:
			failures = 0
		case c.ctx.Err() != nil:
			return r.unfinished(c.ctx.Err())
		case exits: // the node that serves the command has reported that only its own exit remained
			return nil
		case !temporary(err):
			return err
		case failures == removalRetries:
			return r.unfinished(err)
		default:
			failures++
		}
	}
	return nil
}

// poll fetches the next report. It keeps the last list of non-durable queues that the node had as a running member.
func (r *nodeRemoval) poll(c *call) error {
	if err := c.pause(removalEvery); err != nil {
		return err
	}
	var next nodeRemoval
	if err := c.node.Get(c.ctx, removalPath(r.Node), &next); err != nil {
		return err
	}
	if !next.Running || (next.NonDurable.Messages == nil && r.NonDurable.Queues > 0) || (next.State == "leaving" && next.NonDurable.Queues == 0) {
		next.NonDurable = r.NonDurable
	}
	*r = next
	return nil
}

// temporary reports whether a later request may succeed.
func temporary(err error) bool {
	r, refused := errors.AsType[*control.Refusal](err)
	return !refused || r.Code >= http.StatusInternalServerError
}

func (r *nodeRemoval) progress() string {
	switch {
	case r.Obstacle != "":
		return "Waiting: " + r.Obstacle
	case r.Replicas > 0:
		return fmt.Sprintf("Moving replicas: %d left on %s", r.Replicas, r.Node)
	case r.State == "leaving":
		return fmt.Sprintf("All replicas have moved. Waiting for %s to leave", r.Node)
	case r.State == "catching_up" && len(r.PendingGroups) > 0:
		return fmt.Sprintf("Waiting for the replicas of %d queue group(s) to catch up: %v", len(r.PendingGroups), r.PendingGroups)
	}
	return "Changing the voters of the meta group"
}

// unfinished returns the error for a command that stops waiting.
func (r *nodeRemoval) unfinished(cause error) error {
	f := &failure{code: exitUnavailable, text: "The node stopped responding: " + cause.Error() + "."}
	switch {
	case errors.Is(cause, context.DeadlineExceeded):
		f.code, f.text = exitTempFail, "The command timed out."
	case errors.Is(cause, context.Canceled):
		f.code, f.text = exitInterrupted, "Interrupted."
	}
	f.text += fmt.Sprintf(" The removal of node %s continues in the cluster. Do not stop another node yet.\n"+
		"To keep waiting, run 'warrenctl remove_node %s' through any node.", r.Node, r.Node)
	if r.State != "" {
		f.text += "\nLast progress: " + r.progress()
	}
	return f
}

func (r *nodeRemoval) warnOfCriticalNodes(c *call) {
	if len(r.CriticalNodes) == 0 {
		return
	}
	why := "Other nodes are down or in maintenance mode, or some queues have only two replicas"
	if r.Remaining < 3 {
		why = "Tolerating a failure takes three nodes"
	}
	c.out.warn(fmt.Sprintf("stopping one of these nodes now would cause an outage: %s. %s.", strings.Join(r.CriticalNodes, ", "), why))
}

// previewRemoval is the dry run of remove_node.
func previewRemoval(c *call, name string, discard bool) error {
	var r nodeRemoval
	if err := c.node.Get(c.ctx, removalPath(name), &r); err != nil {
		return removalFailure(c, err, name)
	}
	switch lost := r.NonDurable.Messages; {
	case r.State != "member":
		return c.wouldDo("wait for the removal of node "+r.Node+", which has started already", row{"selected": r.Replicas, "removal": r})
	case r.Obstacle != "":
		return &failure{code: exitUnavailable, text: "the node cannot be removed now: " + r.Obstacle}
	case !discard && (lost == nil || *lost > 0):
		return remedy.With(&failure{code: exitUnavailable, text: "the removal would delete " + r.NonDurable.String(), remedy: nonDurableRemedy},
			remedy.Run(remedy.Intended, "remove_node --delete-non-durable -- %s", name))
	}
	if r.Remaining < 3 {
		c.out.warn(fmt.Sprintf("with %d node(s), the cluster would not tolerate a failure. That takes three nodes.", r.Remaining))
	}
	c.node.Dry(http.MethodPut, removalPath(r.Node))
	text := fmt.Sprintf("move %d replica(s) off node %s and remove it, leaving %d node(s)", r.Replicas, r.Node, r.Remaining)
	if r.NonDurable.Queues > 0 {
		text += ", and delete " + r.NonDurable.String()
	}
	return c.wouldDo(text, row{"selected": r.Replicas, "removal": r})
}

const nonDurableRemedy = "consume or move these messages first, or pass --delete-non-durable. --dry-run lists the queues."

func removalFailure(c *call, err error, name string) error {
	r, refused := errors.AsType[*control.Refusal](err)
	switch {
	case isMissing(err):
		if err := requireStarted(c); err != nil { // a starting node knows no members
			return err
		}
		// An older release lacks the route, and so also responds with 404 for its own name.
		if self, err := c.node.name(); err == nil && isMissing(c.node.Get(c.ctx, removalPath(self), new(nodeRemoval))) {
			return &failure{code: exitUnavailable, text: fmt.Sprintf("Node %s runs an older release, which does not support remove_node.", self),
				remedy: "upgrade all nodes to Warren 0.4.0, or stop the node that you want to remove and use forget_cluster_node."}
		}
		return &failure{code: exitUnavailable, text: "Node '" + name + "' is not in the cluster.", remedy: "cluster_status lists the members."}
	case refused && r.Code == http.StatusPreconditionFailed:
		return remedy.With(&failure{code: exitUnavailable, text: r.Reason, remedy: nonDurableRemedy}, remedy.Of(err)...)
	}
	return err
}
