package ctl

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/xslices"
)

// statusColumns returns the columns of quorum_status.
func statusColumns() []string {
	return []string{"Node Name", "Raft State", "Membership", "Last Log Index", "Last Written",
		"Last Applied", "Commit Index", "Snapshot Index", "Term", "Machine Version"}
}

// groupsShared appears in the help of every command that changes replicas.
const groupsShared = "Queues are replicated in queue groups, so the change applies to every queue in the same group."

// replicaCommands returns the commands of rabbitmq-queues and rabbitmq-streams. Streams replicate like other queues.
func replicaCommands() []*command {
	return []*command{
		quorumStatus("quorum_status [--vhost <vhost>] <queue>", inQueues|inDiagnostics, "Shows the Raft state and log position of each replica of a queue"),
		quorumStatus("stream_status [--vhost <vhost>] [--tracking] <stream>", inStreams|inQueues|inDiagnostics, "Shows a stream's replicas and offsets"),
		changeReplica("add_member [--vhost <vhost>] <queue> <node> [--membership <promotable|voter>]", inQueues, http.MethodPost,
			"replicas/add", "Adds a replica of a queue on a node", "Adding a replica for queue %s on node %s..."),
		changeReplica("add_replica [--vhost <vhost>] <stream> <node>", inStreams, http.MethodPost, "replicas/add",
			"Adds a replica of a stream on a node", "Adding a replica for queue %s on node %s..."),
		changeReplica("delete_member [--vhost <vhost>] <queue> <node>", inQueues, http.MethodDelete, "replicas/delete",
			"Removes a queue's replica from a node", "Removing a replica of queue %s on node %s..."),
		changeReplica("delete_replica [--vhost <vhost>] <queue> <node>", inStreams, http.MethodDelete, "replicas/delete",
			"Removes a stream's replica from a node", "Removing a replica of queue %s on node %s..."),
		transferLeadership(), moveQueueCommand(),
		growCommand(), growToCountCommand(), shrinkCommand(), rebalanceCommand(),
		{
			use: "check_if_new_quorum_queue_replicas_have_finished_initial_sync", section: healthChecks, tools: inQueues | inDiagnostics,
			short: "Checks that the node's new replicas have caught up and become voters",
			run: func(c *call, _ []string) error {
				s, err := c.node.Status(c.ctx)
				if err != nil {
					return err
				}
				c.out.banner("Checking if node %s runs promotable replicas of any queues ...", s.Name)
				var behind []uint64
				for _, g := range s.Groups {
					if slices.Contains(g.Target, s.ID) && !slices.Contains(g.Replicas, s.ID) {
						behind = append(behind, g.ID)
					}
				}
				if len(behind) > 0 {
					return c.out.failed(fmt.Sprintf("Queue groups %v have not finished synchronization with %s.", behind, s.Name), map[string]any{"groups": behind})
				}
				return c.out.passed(fmt.Sprintf("Node %s reported no queues with promotable replicas", s.Name), nil)
			},
		},
	}
}

func quorumStatus(use string, of programs, short string) *command {
	var tracking bool
	cmd := &command{
		use: use, minArgs: 1, maxArgs: 1, section: replication, tools: of, format: "pretty_table", short: short,
		run: func(c *call, args []string) error {
			if _, err := c.announce("Status of queue %s on node %s ...", args[0]); err != nil {
				return err
			}
			if tracking {
				return printTrackingStatus(c, args[0])
			}
			if of&inStreams != 0 {
				return printStreamStatus(c, args[0])
			}
			rows, err := replicaRows(c, args[0])
			if err != nil {
				return err
			}
			return c.out.rows(statusColumns(), rows)
		},
	}
	if of&inStreams != 0 {
		cmd.long = "A replica's `offset` is empty while it lacks committed messages. The other offsets and `segments` are the writer's. " +
			"Every format except the default also has the columns of `quorum_status`."
		cmd.flags = func(f *pflag.FlagSet) {
			f.BoolVar(&tracking, "tracking", false, "show the stored offsets and publishing IDs instead")
		}
	}
	return cmd
}

// replicaRows returns the rows of quorum_status.
func replicaRows(c *call, queue string) (rows []row, err error) {
	err = c.node.Get(c.ctx, control.Path("queues", "quorum", c.vhost, queue, "status"), &rows)
	return rows, replicaFailure(c, err, queue)
}

// replicaFailure translates a refused replica change to RabbitMQ's wording.
func replicaFailure(c *call, err error, queue string) error {
	switch {
	case isMissing(err):
		text := fmt.Sprintf("queue '%s' was not found in virtual host '%s'", queue, c.vhost)
		return &failure{code: exitData, text: text, bare: true, remedy: partitionHint(c, queue)}
	case hasCode(err, errcode.NotReplicated):
		return &failure{code: exitUnavailable, text: "The queue has no replicas, because it is a non-durable or exclusive queue that exists on one node only"}
	}
	return err
}

func changeReplica(use string, of programs, method, path, short, banner string) *command {
	cmd := &command{
		use: use, minArgs: 2, maxArgs: 2, section: replication, tools: of, short: short, long: groupsShared,
		run: func(c *call, args []string) error {
			c.out.banner(banner, args[0], args[1])
			url := control.Path("queues", "quorum", c.vhost, args[0]) + "/" + path
			return c.succeeded(replicaFailure(c, c.node.Send(c.ctx, method, url, map[string]string{"node": args[1]}), args[0]))
		},
	}
	if of == inQueues && method == http.MethodPost {
		cmd.flags = func(f *pflag.FlagSet) {
			f.String("membership", "promotable", "ignored; a new replica becomes a voter once it has caught up")
		}
	}
	return cmd
}

// matching holds the flags that select queues.
type matching struct{ vhosts, queues string }

func (m *matching) flags(f *pflag.FlagSet) {
	f.StringVar(&m.vhosts, "vhost-pattern", ".*", "regular expression that virtual host names must match")
	f.StringVar(&m.queues, "queue-pattern", ".*", "regular expression that queue names must match")
}

func growCommand() *command {
	return growing("grow <node>", inQueues|inStreams, "Adds a replica of each matching queue on a node",
		func(c *call, node, _ string, body map[string]any) (path string, err error) {
			c.out.banner("Growing queues on node %s...", node)
			return control.Path("queues", "quorum", "replicas", "on", node, "grow"), nil
		})
}

func growToCountCommand() *command {
	return growing("grow_to_count <node_count>", inQueues, "Adds replicas to matching queues, up to <node_count> replicas per queue",
		func(c *call, nodes, strategy string, body map[string]any) (path string, err error) {
			count, err := strconv.Atoi(nodes)
			if err != nil || count <= 0 {
				return "", misuse(fmt.Sprintf("node count '%s' must be greater than 0.", nodes))
			}
			c.out.banner("Growing %s quorum queues on %d nodes...", strategy, count)
			body["count"] = count
			return control.Path("warren", "replicas", "grow"), nil
		})
}

// growing returns a command that adds replicas. The begin callback receives the command's two arguments, completes the request body and
// returns the API path to post it to.
func growing(use string, of programs, short string, begin func(c *call, to, strategy string, body map[string]any) (path string, err error)) *command {
	var m matching
	return &command{
		use:     use + " <all | even> [--vhost-pattern <pattern>] [--queue-pattern <pattern>] [--membership <promotable|voter>]",
		minArgs: 2, maxArgs: 2, section: replication, tools: of, short: short,
		long: "The strategy `all` grows every matching queue. " +
			"The strategy `even` adds one replica to each matching queue that has an even number of replicas.\n\n" + groupsShared,
		flags: func(f *pflag.FlagSet) {
			m.flags(f)
			f.String("membership", "promotable", "ignored; a new replica becomes a voter once it has caught up")
			f.Bool("errors-only", false, "ignored; the operation succeeds or fails as a whole")
		},
		run: func(c *call, args []string) error {
			if args[1] != "all" && args[1] != "even" {
				return misuse(fmt.Sprintf("strategy '%s' is not recognised.", args[1]))
			}
			body := map[string]any{"vhost_pattern": m.vhosts, "queue_pattern": m.queues, "strategy": args[1]}
			path, err := begin(c, args[0], args[1], body)
			if err != nil {
				return err
			}
			return reportReplicaChange(c, c.node.Post(c.ctx, path, body, nil), args[0], m)
		},
	}
}

func shrinkCommand() *command {
	return &command{
		use: "shrink <node> [--errors-only]", minArgs: 1, maxArgs: 1, section: replication, tools: inQueues | inStreams,
		short: "Removes all queue replicas from a node", long: groupsShared,
		flags: func(f *pflag.FlagSet) {
			f.Bool("errors-only", false, "ignored; the operation succeeds or fails as a whole")
		},
		run: func(c *call, args []string) error {
			c.out.banner("Shrinking queues on %s...", args[0])
			err := c.node.Delete(c.ctx, control.Path("queues", "quorum", "replicas", "on", args[0], "shrink"), "")
			return reportReplicaChange(c, err, args[0], matching{".*", ".*"})
		},
	}
}

// reportReplicaChange reports the outcome of a request to add or remove replicas. On success, it prints the replica count of each
// matching queue. On a terminal, it first waits for the change to complete.
func reportReplicaChange(c *call, err error, node string, m matching) error {
	if isMissing(err) {
		return misuse("node " + node + " is not a member of the cluster")
	}
	if err != nil {
		return err
	}
	if err := awaitReplicas(c); err != nil {
		return err
	}
	found, err := replicatedQueues(c, m)
	if err != nil {
		return err
	}
	rows := make([]row, len(found))
	for i, q := range found {
		rows[i] = row{"vhost": q.VHost, "name": q.Name, "size": len(q.Members), "result": "ok"}
		if c.dryRun {
			rows[i]["result"] = "unchanged (dry run)"
		}
	}
	return c.out.rows(columns("vhost name size result"), rows)
}

// placed lists the nodes that host a replicated queue's leader and replicas.
type placed struct {
	VHost, Name, Leader string
	Members             []string
}

func (m matching) compile() (vhosts, queues *pattern.Pattern, err error) {
	if vhosts, err = pattern.Compile(m.vhosts); err != nil {
		return nil, nil, misuse("--vhost-pattern: " + err.Error())
	}
	if queues, err = pattern.Compile(m.queues); err != nil {
		return nil, nil, misuse("--queue-pattern: " + err.Error())
	}
	return vhosts, queues, nil
}

func replicatedQueues(c *call, m matching) ([]placed, error) {
	inVHosts, named, err := m.compile()
	if err != nil {
		return nil, err
	}
	var found []placed
	if err := c.node.Get(c.ctx, control.Path("queues", "detailed")+"?columns=vhost,name,leader,members", &found); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(found, func(q placed) bool {
		return len(q.Members) == 0 || !inVHosts.Match(q.VHost) || !named.Match(q.Name)
	}), nil
}

// Moving replicas and leaders takes time. On a terminal, a command shows a progress bar and waits for the move to finish. In a script, the
// command returns immediately, like RabbitMQ's tools.

// awaitReplicas shows a progress bar until every group has its replicas on the planned nodes. Without a terminal, or in a dry run, it does
// not wait.
func awaitReplicas(c *call) error {
	if !isTerminal(c.out.stderr) || c.dryRun {
		return nil
	}
	before, all, err := settledGroups(c)
	if err != nil {
		return err
	}
	ended := c.out.showProgress("moving replicas", func() (int, error) {
		done, _, err := settledGroups(c)
		return done, err
	}, all-before)
	defer ended()
	return c.until(func() (bool, error) {
		done, all, err := settledGroups(c)
		return done == all, err
	})
}

// settledGroups counts the groups that have their replicas on the planned nodes.
func settledGroups(c *call) (done, all int, err error) {
	s, err := c.node.ownStatus()
	if err != nil || s == nil {
		return 0, 0, err
	}
	done = xslices.Count(s.Groups, func(g control.Group) bool {
		return slices.Equal(slices.Sorted(slices.Values(g.Replicas)), slices.Sorted(slices.Values(g.Target)))
	})
	return done, len(s.Groups), nil
}
