package ctl

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

// rebalanced is a node's report of a rebalance.
type rebalanced struct {
	Complete     bool `json:"complete"`
	LargestGroup int  `json:"largest_group"`
	Nodes        []leaderShare
	Pending      []pendingMove
	oldVersion   bool // set if the node's version is too old to balance leader counts
}

type leaderShare struct {
	Name, Ineligible string
	Queues           int
	Before           int `json:"queues_before"`
}

type pendingMove struct {
	Group          uint64
	Queues         int
	Target, Reason string // Target is the next leader, or "" if no move is expected to complete
	Split          bool   // the queues would leave the group
}

func rebalanceCommand() *command {
	var m matching
	var pack bool
	return &command{
		use:     "rebalance < all | classic | quorum | stream > [--vhost-pattern <pattern>] [--queue-pattern <pattern>] [--pack]",
		minArgs: 1, maxArgs: 1, section: replication, tools: inQueues,
		format: "pretty_table", short: "Spreads queue leaders evenly across the nodes",
		flags: func(f *pflag.FlagSet) {
			m.flags(f)
			f.BoolVar(&pack, "pack", false, "gather each node's queues in few queue groups, instead of moving leaders")
		},
		long: "The command waits for the leaders to move, then shows how many queues each node leads. " +
			"The queue type and the patterns select the queues to balance and count. Whole queue groups move first, so queues that you did not select can move too. " +
			"If the counts are still uneven, single queues move to other groups with their messages, and are not pinned. Streams move only with their group.\n\n" +
			"With --pack, queues keep their leaders and move to shared groups, which makes a message for several of them cheaper. " +
			"--dry-run shows the leaders or queues that would move.\n\n" +
			"Rebalancing overrides `transfer_leadership` for the selected queues. Rebalancing all queues also unpins those that `move_queue` has moved. " +
			"The exit code is 75 if leaders are still moving at the timeout, and 69 if a selected queue cannot be assigned to any node.",
		run: func(c *call, args []string) error {
			if !slices.Contains([]string{"all", "quorum", "stream", "classic"}, args[0]) {
				return &failure{code: exitUnavailable, text: fmt.Sprintf("type %s is not supported. Try one of all, quorum, stream.", args[0])}
			}
			if _, _, err := m.compile(); err != nil {
				return err
			}
			request := map[string]any{"type": args[0], "vhost_pattern": m.vhosts, "queue_pattern": m.queues}
			if pack || c.dryRun {
				if handled, err := rebalanceWithOptions(c, request, pack); handled || err != nil {
					return err
				}
			}
			c.out.banner("Re-balancing leaders of %s queues...", args[0])
			report, err := rebalance(c, request)
			if isNotFound(err) {
				report, err = rebalanceFirstRelease(c, m)
			}
			if err != nil {
				return err
			}
			return showRebalanced(c, report)
		},
	}
}

// rebalance repeats its request until all leader moves finish or the command times out. Each request blocks for up to a few seconds.
func rebalance(c *call, request map[string]any) (*rebalanced, error) {
	defer showRebalanceProgress(c)()
	var last *rebalanced
	err := c.until(func() (bool, error) {
		var report rebalanced
		if err := c.node.Post(c.ctx, control.Path("warren", "rebalance"), request, &report); err != nil {
			return false, err
		}
		for i, n := range report.Nodes {
			if last != nil && i < len(last.Nodes) && last.Nodes[i].Name == n.Name {
				report.Nodes[i].Before = last.Nodes[i].Before
			}
		}
		last = &report
		return !report.moving(), nil
	})
	if last != nil && err != nil && errors.Is(c.ctx.Err(), context.DeadlineExceeded) {
		return last, nil // on a timeout, return the last report, which lists the unfinished moves
	}
	return last, err
}

// rebalanceFirstRelease is the fallback for nodes running Warren 0.1.0. That release cannot spread leaders evenly. Its rebalance
// endpoint only undoes manual leadership transfers.
func rebalanceFirstRelease(c *call, m matching) (*rebalanced, error) {
	c.out.warn("this node runs an older version that cannot spread leaders evenly; run the command on an upgraded node")
	if err := c.node.Post(c.ctx, control.Path("rebalance", "queues"), nil, nil); err != nil {
		return nil, err
	}
	queues, err := replicatedQueues(c, m)
	if err != nil {
		return nil, err
	}
	led := make(map[string]int)
	for _, q := range queues {
		led[q.Leader]++
	}
	nodes, err := c.node.nodes()
	report := &rebalanced{oldVersion: true}
	for _, n := range nodes {
		report.Nodes = append(report.Nodes, leaderShare{Name: n.Name, Queues: led[n.Name], Before: led[n.Name]})
	}
	return report, err
}

func (r *rebalanced) moving() bool {
	return slices.ContainsFunc(r.Pending, func(p pendingMove) bool { return p.Target != "" })
}

// showRebalanced prints the outcome per node, and fails if the rebalance is incomplete.
func showRebalanced(c *call, r *rebalanced) error {
	columns := []string{"Node name", "Number of quorum queues"}
	if c.out.formatted() == "json" {
		columns = append(columns, "queues_before", "ineligible")
	}
	var rows []row
	for _, n := range r.Nodes {
		rows = append(rows, row{"Node name": n.Name, "Number of quorum queues": n.Queues, "queues_before": n.Before, "ineligible": n.Ineligible})
	}
	if err := c.out.rows(columns, rows); err != nil {
		return err
	}
	for _, note := range r.notes() {
		c.out.banner("%s", note)
	}
	if len(r.Pending) == 0 {
		return nil
	}
	f := &failure{code: exitUnavailable, text: "The rebalance is incomplete."}
	if r.moving() {
		f = &failure{code: exitTempFail, text: "The rebalance did not finish in time. Run the command again, with a longer --timeout if necessary."}
	}
	for _, p := range r.Pending {
		f.text += fmt.Sprintf("\nGroup %d (selected queues: %d): %s", p.Group, p.Queues, p.Reason)
	}
	return f
}

// notes returns the remarks printed with the result table. They describe the changes and explain any remaining imbalance.
func (r *rebalanced) notes() (notes []string) {
	if r.oldVersion {
		return nil
	}
	var before []string
	var counts []int
	changed := false
	for _, n := range r.Nodes {
		before, changed = append(before, fmt.Sprintf("%s %d", n.Name, n.Before)), changed || n.Before != n.Queues
		if n.Ineligible != "" {
			notes = append(notes, fmt.Sprintf("Node %s is not eligible to lead: %s.", n.Name, n.Ineligible))
		} else {
			counts = append(counts, n.Queues)
		}
	}
	if changed {
		notes = slices.Insert(notes, 0, "Before: "+strings.Join(before, ", ")+".")
	}
	if r.Complete && len(counts) > 0 && slices.Max(counts)-slices.Min(counts) > 1 {
		notes = append(notes, fmt.Sprintf("The counts differ because some queues can move only with their group: streams, pinned queues, queues whose move was canceled, "+
			"and queues that were separated because of their load. Other queues cannot move while the cluster is a standby, is fenced or is below level 6, "+
			"or to a group with a replica on an unavailable node. The largest group has %d of the selected queues.", r.LargestGroup))
	}
	return notes
}

// showRebalanceProgress shows a progress bar until the returned function is called. A group counts as done once its preferred node is the
// leader. It also counts as done if that node is ineligible for leadership.
func showRebalanceProgress(c *call) (ended func()) {
	if !isTerminal(c.out.stderr) || c.dryRun {
		return func() {}
	}
	nodes, err := c.node.nodes()
	var groups []struct{ Leader, Preferred string }
	if err != nil || c.node.Get(c.ctx, control.Path("warren", "groups"), &groups) != nil {
		return func() {} // skip the progress bar, and leave error reporting to the rebalance request
	}
	first := true
	return c.out.showProgress("moving leaders", func() (done int, err error) {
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
