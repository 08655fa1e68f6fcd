package ctl

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/ctl/internal/discard"
	"github.com/warrenmq/warren/internal/remedy"
)

func recoveryCommands() []*command {
	var force bool
	return []*command{{
		use: "recover_queues [--force]", section: replication, tools: inCtl | inQueues,
		short: "Lists or recovers queues that have permanently lost a majority of their replicas",
		long: "Without --force, the command only lists the affected queue groups, their queues and their missing nodes. Try to restart those nodes first: " +
			"once a majority of replicas is running, the queues recover automatically and lose nothing.\n\n" +
			"With --force, each group continues from the surviving replica that has the longest log. " +
			"Messages stored only on the missing nodes are lost, and some other messages may be delivered again. The node refuses if that replica differs from the one that the command has listed.\n\n" +
			"If a missing node returns, it discards its replicas of these queues. " +
			"Do not let it run partitioned from the cluster: messages published to it would be lost.",
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&force, "force", false, "recover the queues from their surviving replicas, which can lose messages")
		},
		run: func(c *call, _ []string) error { return recoverQueues(c, force) },
	}, {
		use: "recover_orphaned_queue <id> <queue> [--vhost <vhost>]", minArgs: 2, maxArgs: 2, section: replication, tools: inCtl | inQueues,
		short: "Declares a queue that has the messages of an orphaned queue",
		long: "A queue is orphaned if the meta group has gone back to a time before its declaration. " +
			"The command doctor lists such queues with their IDs.\n\n" +
			"The new queue must be in the orphan's virtual host, and needs an unused name. It has the orphan's type, priorities and " +
			"dead-letter exchange, but no other argument and no binding. Policies that match its name apply, and can remove messages.",
		run: func(c *call, args []string) error {
			c.out.banner("Recovering the orphaned queue ...")
			err := c.node.Post(c.ctx, control.Path("warren", "orphans", c.vhost, args[1]), map[string]string{"id": args[0]}, nil)
			return c.finished(err, "Queue '%s' in vhost '%s' now has the messages of the orphaned queue %s.", args[1], c.vhost, args[0])
		},
	}, {
		use: "force_standalone_khepri_boot [--force]", section: clustering, tools: inCtl,
		short: "Turns the node into a single-node cluster after a majority of nodes is permanently lost",
		long: "A cluster that has lost its majority cannot accept changes. Start every surviving node, and run this command on one of them. " +
			"The node exits. When you start it again, it forms a single-node cluster with the definitions and messages that it has.\n\n" +
			"The command lists each queue whose replica on this node is absent, incomplete or possibly behind a running node, with the nodes that hold it. " +
			"It then needs --force. The same applies to the retained MQTT messages. " + discard.RescueHelp +
			"\n\nThe new cluster rejects the other nodes until you move their data directories aside, which may hold the only copy of messages. " +
			"They then join as new nodes. Never start them with their old data: a majority of them would continue as the old cluster.",
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&force, "force", false, "continue without the listed messages, which only other nodes have")
		},
		run: func(c *call, _ []string) error { return standAlone(c, force) },
	}}
}

func standAlone(c *call, force bool) error {
	name, err := c.announce("Converting node %s to a single-node cluster ...")
	if err != nil {
		return err
	}
	var found struct{ Losses []string }
	err = c.node.Post(c.ctx, fmt.Sprint("/standalone?force=", force), nil, &found)
	if r := refusedWith(err, http.StatusPreconditionFailed); r != nil && json.Unmarshal(r.Body, &found) == nil {
		text := "Nothing was changed, because node " + name + " lacks, or may lack, the data that is listed above. " +
			"Start the nodes that are down if you can. To give the data up, use --force."
		if all := strings.Join(found.Losses, ""); strings.Contains(all, "To keep them") || strings.Contains(all, "Cannot compare") { // names another survivor
			text += "\n" + discard.RescueHelp
		}
		err = remedy.With(&failure{code: exitUnavailable, text: text}, remedy.Of(err)...)
	} else if refusedWith(err, http.StatusConflict) != nil {
		err = &failure{code: exitUnavailable, text: "The cluster still has a majority of its nodes, so this command is not needed. " +
			"Use forget_cluster_node to remove lost nodes, and recover_queues to recover queues that have lost their majority."}
	} else if err == nil && found.Losses == nil { // an older release lists nothing
		found.Losses = []string{"One queue group stores all retained MQTT messages. If this node has no replica of that group, ALL retained messages are lost."}
	}
	for _, loss := range found.Losses {
		if err == nil && !c.dryRun {
			loss = strings.Replace(loss, "Would lose", "Loses", 1)
		}
		c.out.warn(loss)
	}
	if err == nil || found.Losses != nil {
		c.out.warn("Nodes that are down may hold later messages of any queue, even of one that is not listed.")
	}
	if err == nil && c.dryRun {
		return c.wouldDo("stop node "+name+" and convert it to a single-node cluster", row{"losses": found.Losses})
	}
	return c.finished(err, "Node %s is stopping. Start it again to run it as a single-node cluster.\n"+
		"To add the other nodes again, stop them, move their data directories aside, and start them with --seeds and --expect 0.", name)
}

func recoverQueues(c *call, force bool) error {
	if force {
		c.out.banner("Recovering queues from their surviving replicas ...")
	} else {
		c.out.banner("Listing queues that have lost the majority of their replicas ...")
	}
	path := control.Path("warren", "recovery")
	var lost []discard.Plan
	if err := c.node.Get(c.ctx, path, &lost); err != nil {
		return err
	}
	copies, names := map[uint64]string{}, map[uint64][]row{}
	for _, g := range lost {
		copies[g.Group] = fmt.Sprintf("%s (queue group %d)", cmp.Or(g.Source, "none running"), g.Group)
	}
	if len(lost) > 0 { // a group without a leader has no counts
		discard.List(c.ctx, c.node.Client, c.out.warn, "forced recovery can erase messages", false, func(q discard.Queue) string {
			names[q.Group] = append(names[q.Group], row{"vhost": q.VHost, "name": q.Name})
			return copies[q.Group]
		})
	} else if force {
		c.out.note("No queue group has lost its majority. Nothing was changed.")
	}
	rows := make([]row, len(lost))
	for i, g := range lost {
		c.out.warn(g.Erases())
		if force {
			if err := c.node.Post(c.ctx, path+"/"+fmt.Sprint(g.Group), row{"recovery_source": g.Source}, &g); err != nil {
				return err
			}
			if !c.dryRun {
				c.out.note("%s", g.Outcome())
			}
		}
		rows[i] = row{"group": g.Group, "queues": g.Queues, "missing": strings.Join(g.Missing, " "), "recovery_source": g.Source, "goes_on_with": g.Source}
		if rows[i]["affected_queues"] = append([]row{}, names[g.Group]...); len(names[g.Group]) == 0 && g.Queues > 0 {
			rows[i]["affected_queues"] = nil // unknown
		}
	}
	switch c.out.formatted() { // goes_on_with is the deprecated name of recovery_source
	case "json":
		return c.out.rows(columns("group queues missing goes_on_with recovery_source affected_queues"), rows)
	case "csv", "erlang":
		return c.out.rows(columns("group queues missing goes_on_with"), rows)
	}
	return c.out.rows(columns("group queues missing recovery_source"), rows)
}
