package ctl

import (
	"context"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/cmd/control"
)

// packReport is a node's report of the queues that packing has yet to move.
type packReport struct {
	Count int `json:"queues_to_move"`
	Moves []struct {
		VHost, Name string
		From        uint64 `json:"from_group"`
		To          uint64 `json:"to_group"`
	}
}

// rebalanceWithOptions serves --pack and --dry-run. It does not send them to an older node, which may ignore them and really rebalance. For
// such a node, it leaves a dry run to the caller, which only prints its request.
func rebalanceWithOptions(c *call, request map[string]any, pack bool) (handled bool, err error) {
	switch err := probeRelease(c); {
	case isNotFound(err) && pack:
		return false, &failure{code: exitUnavailable, text: "This node runs an older release, which cannot pack queues. Upgrade the cluster first."}
	case isNotFound(err):
		return false, nil
	case err != nil:
		return false, err
	}
	request["pack"], request["dry_run"] = pack, c.dryRun
	if pack {
		return true, packQueues(c, request)
	}
	return true, previewRebalance(c, request)
}

func previewRebalance(c *call, request map[string]any) error {
	var report rebalanced
	if err := c.sendOrPreview(true, "POST", control.Path("warren", "rebalance"), request, &report); err != nil {
		return err
	}
	c.out.banner("Dry run: a rebalance would give the nodes these numbers of queues.")
	pending := report.Pending
	report.Pending = nil
	if err := showRebalanced(c, &report); err != nil {
		return err
	}
	for _, p := range pending {
		if p.Target == "" {
			c.out.banner("Group %d (selected queues: %d) cannot move: %s.", p.Group, p.Queues, p.Reason)
		} else if p.Split {
			c.out.banner("%d of the queues in group %d would move to %s, with their messages.", p.Queues, p.Group, p.Target)
		} else {
			c.out.banner("Group %d (selected queues: %d) would move to %s.", p.Group, p.Queues, p.Target)
		}
	}
	return nil
}

// packQueues repeats its request until no queue is left to move. Each request blocks for up to a few seconds.
func packQueues(c *call, request map[string]any) error {
	if !c.dryRun {
		c.out.banner("Packing %s queues...", request["type"])
	}
	var report packReport
	err := c.until(func() (bool, error) {
		var next packReport
		if err := c.sendOrPreview(c.dryRun, "POST", control.Path("warren", "rebalance"), request, &next); err != nil {
			return false, err
		}
		report = next
		return c.dryRun || report.Count == 0, nil
	})
	switch {
	case err != nil && report.Count > 0 && errors.Is(c.ctx.Err(), context.DeadlineExceeded):
		return &failure{code: exitTempFail, text: fmt.Sprintf(
			"Packing did not finish in time (queues left: %d). Run the command again, with a longer --timeout if necessary.", report.Count)}
	case err != nil:
		return err
	case !c.dryRun:
		return c.out.result("The queues are packed. Streams, queues with deduplication or a canceled move, and busy or incomplete groups were left as they are.")
	}
	c.out.banner("Dry run: packing would move %d of the queues.", report.Count)
	var rows []row
	for _, m := range report.Moves {
		rows = append(rows, row{"vhost": m.VHost, "name": m.Name, "from_group": m.From, "to_group": m.To})
	}
	return c.out.rows([]string{"vhost", "name", "from_group", "to_group"}, rows)
}
