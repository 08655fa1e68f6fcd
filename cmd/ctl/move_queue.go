package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/moveplan"
)

func moveQueueCommand() *command {
	var request moveplan.Request
	var noWait, cancel bool
	return &command{
		use:     "move_queue [--vhost <vhost>] <queue> [<node>] [--separate | --group <id>] [--replicas <count>] [--no-wait] [--cancel]",
		minArgs: 1, maxArgs: 2, section: replication, tools: inCtl | inQueues, defaultTimeout: 3600,
		short: "Moves one durable queue to a queue group that a node leads",
		long: "Clients stay connected, and no other queue moves. The queue keeps its replica count, and is pinned so that balancing leaves it there. " +
			"`--dry-run` runs all checks.\n\n" +
			"The exit code is 69 if the move is refused or fails, and 75 if it is still running at the timeout.",
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&request.Separate, "separate", false, "move the queue to another group even if the node already leads it")
			f.Uint64Var(&request.Group, "group", 0, "ID of the target group; by default, the node's emptiest group")
			f.IntVar(&request.Replicas, "replicas", 0, "change the queue's replica count")
			f.BoolVar(&noWait, "no-wait", false, "return once the move has started")
			f.BoolVar(&cancel, "cancel", false, "cancel the queue's move; takes no node")
		},
		run: func(c *call, args []string) error {
			switch {
			case cancel && (len(args) > 1 || request != moveplan.Request{}):
				return misuse("--cancel takes only the queue's name")
			case cancel:
				return cancelMove(c, args[0])
			case len(args) < 2:
				return misuse("name the node that is to lead the queue")
			case c.changed("replicas") && request.Replicas < 1, c.changed("group") && request.Group < 1:
				return misuse("--replicas and --group must be greater than 0")
			case request.Separate && request.Group != 0:
				return misuse("give either --separate or --group")
			}
			request.Node, request.DryRun = args[1], c.dryRun
			return moveQueue(c, args[0], request, !noWait)
		},
	}
}

func movePath(c *call, queue string) string {
	return control.Path("warren", "queues", c.vhost, queue, "move")
}

func moveFailure(c *call, err error, queue string) error {
	if isMissing(err) && isNotFound(probeRelease(c)) {
		return &failure{code: exitUnavailable, text: "This node runs an older release, which cannot move queues. Upgrade the cluster first."}
	}
	return replicaFailure(c, err, queue)
}

func moveQueue(c *call, queue string, request moveplan.Request, wait bool) error {
	c.out.banner("Moving queue '%s' in vhost '%s' to node %s ...", queue, c.vhost, request.Node)
	var plan moveplan.Plan
	if err := c.sendOrPreview(request.DryRun, http.MethodPut, movePath(c, queue), request, &plan); err != nil {
		return moveFailure(c, err, queue)
	}
	warnEach(c.out.warn, plan.Warnings)
	target := fmt.Sprintf("queue group %d", plan.To)
	if plan.To == 0 {
		target = "a new queue group"
	}
	target += fmt.Sprintf(" (leader: %s; replicas: %s)", plan.Node, strings.Join(plan.Members, ", "))
	fields := row{"from_group": plan.From, "to_group": plan.To, "leader": plan.Node, "members": plan.Members}
	report := func(text string) error {
		fields["result"], fields["message"] = "ok", text
		return c.out.print(text, fields)
	}
	switch {
	case c.dryRun && plan.To == plan.From:
		return c.wouldDo("pin the queue in "+target, fields)
	case c.dryRun:
		return c.wouldDo("move the queue to "+target, fields)
	case plan.To == plan.From:
		return report("The queue is already in " + target + ", and is now pinned. To move it to another group of that node, pass --separate.")
	case !wait:
		return report("The queue is moving to " + target + ".")
	}
	if err := awaitMove(c, queue, plan); err != nil {
		return err
	}
	return report("The queue has moved to " + target + ".")
}

// latestMove returns the zero Status for a queue that has never moved.
func latestMove(c *call, queue string) (moveplan.Status, error) {
	var q struct{ Move moveplan.Status }
	err := c.node.Get(c.ctx, control.Path("queues", c.vhost, queue)+"?columns=move", &q)
	return q.Move, replicaFailure(c, err, queue)
}

func awaitMove(c *call, queue string, plan moveplan.Plan) error {
	drawing := !c.out.terse() && !c.out.machineReadable() && isTerminal(c.out.stderr)
	if drawing {
		defer fmt.Fprint(c.out.stderr, "\r\x1b[K")
	}
	var m moveplan.Status
	err := c.until(func() (ended bool, err error) {
		if m, err = latestMove(c, queue); err == nil && drawing && m.Total > 0 {
			fmt.Fprint(c.out.stderr, "\r\x1b[K"+bar("copying MiB", int(m.Copied>>20), int(m.Total>>20)+1))
		}
		return m.Number > plan.Number || (m.Number == plan.Number && m.State != moveplan.Active), err
	})
	switch {
	case err != nil && errors.Is(c.ctx.Err(), context.DeadlineExceeded):
		return &failure{code: exitTempFail, text: "The move did not finish in time, and continues. Run the command again to wait for it, or pass --cancel."}
	case err != nil:
		return err
	case m.Number > plan.Number && m.From != plan.To:
		return &failure{code: exitUnavailable, text: "The move has ended, and another move of the queue has followed it. list_queues shows the queue's leader."}
	case m.Number == plan.Number && m.State == moveplan.Failed:
		return &failure{code: exitUnavailable, text: fmt.Sprintf("The move has failed, and the queue stays in queue group %d: %s", m.From, m.Failure)}
	case m.Number == plan.Number && m.State == moveplan.Canceled:
		return &failure{code: exitUnavailable, text: fmt.Sprintf("The move was canceled, and the queue stays in queue group %d.", m.From)}
	}
	return nil
}

func cancelMove(c *call, queue string) error {
	c.out.banner("Canceling the move of queue '%s' in vhost '%s' ...", queue, c.vhost)
	if err := c.node.Delete(c.ctx, movePath(c, queue), ""); err != nil || c.dryRun {
		return moveFailure(c, err, queue)
	}
	m, err := latestMove(c, queue)
	switch m.State {
	case moveplan.Canceled:
		return c.finished(err, "The move was canceled, and the queue stays in queue group %d.", m.From)
	case moveplan.Failed:
		return c.finished(err, "The move has already failed, and the queue stays in queue group %d: %s", m.From, m.Failure)
	case moveplan.Completed:
		return c.finished(err, "The queue has no move to cancel. Its latest move has completed, from queue group %d to %d.", m.From, m.To)
	}
	return c.finished(err, "The queue has no move to cancel.")
}

// moveSummary formats the column "move" of list_queues. It is empty if the queue has never moved, or if its latest move has completed.
func moveSummary(move any) string {
	m, _ := move.(map[string]any)
	copied, _ := m["copied_bytes"].(float64)
	total, _ := m["total_bytes"].(float64)
	switch m["state"] {
	case moveplan.Active:
		return fmt.Sprintf("to group %s: %.0f%%", cell(m["to_group"]), 100*copied/max(total, 1))
	case moveplan.Failed:
		return fmt.Sprint("failed: ", m["failure"])
	case moveplan.Canceled:
		return "canceled"
	}
	return ""
}
