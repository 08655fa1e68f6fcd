package ctl

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

// recoveryPlan describes a queue group that has lost the majority of its replicas.
type recoveryPlan struct {
	Group   uint64
	Queues  int
	Missing []string
	Source  string `json:"heir"` // the surviving replica to recover from; "heir" is deprecated, but every server version sends it

	Corrupt           []string
	UnreadableEntries uint64   `json:"unreadable_entries"`
	EmptiedQueues     []string `json:"emptied_queues"`
	StoresRetained    bool     `json:"stores_retained_messages"`
	LostSegments      uint64   `json:"lost_segments"`
	LostMessages      uint64   `json:"lost_segment_messages"`
}

// erases describes the data that a forced recovery destroys.
func (p recoveryPlan) erases() string {
	text := fmt.Sprintf("forced recovery of queue group %d erases ", p.Group)
	others := slices.DeleteFunc(slices.Clone(p.Missing), func(node string) bool { return node == p.Source && slices.Contains(p.Corrupt, node) })
	var parts []string
	switch {
	case p.Source == "":
		all := p.allMessages() + ", because no usable replica is running"
		if len(p.EmptiedQueues) > 0 {
			all += " (including " + strings.Join(p.EmptiedQueues, ", ") + ")"
		}
		parts = append(parts, all)
	case len(others) > 0:
		parts = append(parts, "the messages that are stored only on "+strings.Join(others, ", "))
	}
	if p.UnreadableEntries > 0 {
		parts = append(parts, fmt.Sprintf("the publishes and acknowledgements in the last %d log entries on %s", p.UnreadableEntries, p.Source))
	}
	text += cmp.Or(strings.Join(parts, ", and "), "only the messages that cannot be read") + "."
	if p.LostSegments > 0 {
		text += fmt.Sprintf(" Consumers will wait for up to %d stream messages in %d segment files of which no running node has an intact copy, "+
			"until you put the files back or run give_up_stream_messages.", p.LostMessages, p.LostSegments)
	}
	if p.StoresRetained && p.Source != "" {
		text += " This group stores all retained MQTT messages, so recent changes to them can be lost too."
	}
	if len(p.Corrupt) > 0 {
		text += " The corrupt data on " + strings.Join(p.Corrupt, ", ") + " may contain intact messages. To keep it, copy the data directory before you use --force."
	}
	return text
}

// allMessages describes everything that the group stores.
func (p recoveryPlan) allMessages() string {
	const retained = "ALL retained MQTT messages of the cluster"
	queued := fmt.Sprintf("ALL messages of its %d queues", p.Queues)
	if p.Queues == 1 {
		queued = "ALL messages of its queue"
	}
	switch {
	case !p.StoresRetained && p.Queues == 0:
		return "ALL messages of its orphaned queues, if it has any"
	case !p.StoresRetained:
		return queued
	case p.Queues == 0:
		return retained
	}
	return retained + " and " + queued
}

const standaloneRetainedWarning = "One queue group stores all retained MQTT messages. If this node has no replica of that group, ALL retained messages are lost."

func recoveryCommands() []*command {
	var force bool
	return []*command{{
		use: "recover_queues [--force]", section: replication, tools: inCtl | inQueues,
		short: "Lists or recovers queues that have permanently lost a majority of their replicas",
		long: "Without --force, the command only lists the affected queue groups and their missing nodes. Try to restart those nodes first: " +
			"once a majority of replicas is running, the queues recover automatically and lose nothing.\n\n" +
			"With --force, each group continues from the surviving replica that has the longest log. " +
			"Messages stored only on the missing nodes are lost, and some other messages may be delivered again.\n\n" +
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
		use: "force_standalone_khepri_boot", section: clustering, tools: inCtl,
		short: "Turns the node into a single-node cluster after a majority of nodes is permanently lost",
		long: "A cluster that has lost its majority cannot accept changes. " +
			"Run this command on the surviving node with the most recent data, and on no other node. The node exits. When you start it again, " +
			"it forms a single-node cluster with the definitions and messages that it has. " +
			"Data stored only on other nodes is lost.\n\n" + standaloneRetainedWarning +
			"\n\nThe new cluster rejects the other nodes until you move their data directories aside, which may hold the only copy of messages. " +
			"They then join as new nodes. Never start them with their old data: a majority of them would continue as the old cluster.",
		run: func(c *call, _ []string) error {
			name, err := c.announce("Converting node %s to a single-node cluster ...")
			if err != nil {
				return err
			}
			err = c.node.Post(c.ctx, "/standalone", nil, nil)
			if refusedWith(err, http.StatusConflict) != nil {
				return &failure{code: exitUnavailable, text: "The cluster still has a majority of its nodes, so this command is not needed. " +
					"Use forget_cluster_node to remove lost nodes, and recover_queues to recover queues that have lost their majority."}
			}
			if err != nil {
				return err
			}
			c.out.warn(standaloneRetainedWarning)
			if c.dryRun {
				return c.wouldDo("stop node "+name+" and convert it to a single-node cluster", nil)
			}
			return c.out.result("Node %s is stopping. Start it again to run it as a single-node cluster.", name)
		},
	}}
}

func recoverQueues(c *call, force bool) error {
	if force {
		c.out.banner("Recovering queues from their surviving replicas ...")
	} else {
		c.out.banner("Listing queues that have lost the majority of their replicas ...")
	}
	path := control.Path("warren", "recovery")
	var lost []recoveryPlan
	if err := c.node.Get(c.ctx, path, &lost); err != nil {
		return err
	}
	rows := make([]row, len(lost))
	for i, g := range lost {
		c.out.warn(g.erases())
		if force {
			if err := c.node.Post(c.ctx, path+"/"+fmt.Sprint(g.Group), nil, &g); err != nil {
				return err
			}
		}
		rows[i] = row{"group": g.Group, "queues": g.Queues, "missing": strings.Join(g.Missing, " "), "recovery_source": g.Source, "goes_on_with": g.Source}
	}
	switch c.out.formatted() { // goes_on_with is the deprecated name of recovery_source
	case "json":
		return c.out.rows(columns("group queues missing goes_on_with recovery_source"), rows)
	case "csv", "erlang":
		return c.out.rows(columns("group queues missing goes_on_with"), rows)
	}
	return c.out.rows(columns("group queues missing recovery_source"), rows)
}
