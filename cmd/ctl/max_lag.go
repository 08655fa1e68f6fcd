package ctl

import (
	"net/http"

	"github.com/warrenmq/warren/internal/standby"
)

func suspendMaxLagCommand() *command {
	return &command{
		use: "suspend_max_lag", section: standbySection, tools: inCtl,
		short: "Stops this primary from blocking publishers because of the standby's lag",
		long: "Run it on the primary while the standby or the link is down. The clusters stay paired, so copying continues when they " +
			"reach each other, and a promotion still fences this cluster. The suspension lasts until resume_max_lag or a change of roles.",
		run: func(c *call, _ []string) error {
			return changeSuspension(c, http.MethodPut, "The maximum lag is suspended. Run resume_max_lag when the standby has caught up.")
		},
	}
}

func resumeMaxLagCommand() *command {
	return &command{
		use: "resume_max_lag", section: standbySection, tools: inCtl,
		short: "Makes this primary block publishers again while the standby's lag exceeds --max-lag",
		run: func(c *call, _ []string) error {
			return changeSuspension(c, http.MethodDelete, "The maximum lag applies.")
		},
	}
}

func changeSuspension(c *call, method, outcome string) error {
	var s standby.Status
	err := c.node.Request(c.ctx, method, standbyPath+"/max-lag/suspension", struct{}{}, &s)
	if refusedWith(err, http.StatusNotFound) != nil {
		return &failure{code: exitUnavailable, text: "This node runs a release that cannot suspend the maximum lag. Upgrade the cluster first."}
	}
	if err != nil || c.dryRun {
		return err
	}
	if s.PublishersBlocked {
		c.out.warn("publishers are blocked until the standby has caught up")
	}
	return printOutcome(c, s, outcome)
}
