package ctl

import (
	"errors"

	"github.com/warrenmq/warren/cmd/control"
)

func startAppCommand() *command {
	cmd := adminCommand("start_app", inCtl, nodes, "Takes the node out of maintenance mode, and applies a changed configuration", "Starting node %s ...", startApp)
	cmd.defaultTimeout = 300
	cmd.long = "After stop_app, the node rereads its configuration files, enabled_plugins and local definitions files. If they have changed, " +
		"it restarts within the same process, and loses the non-durable queues that are not replicated. The command returns when the node serves clients.\n\n" +
		"If the node cannot start with the changed configuration, the command fails, and the node stays in maintenance mode with its previous configuration. " +
		"Use revive to end maintenance mode without rereading the configuration. With --url, start_app is the same as revive."
	return cmd
}

func startApp(c *call) error {
	if !c.node.IsLocal() {
		c.warn("start_app with --url does not reread the configuration; to apply changes, run stop_app and start_app on the node's machine")
		return revive(c)
	}
	var reload control.Reload
	if err := c.node.Post(c.ctx, "/reload", nil, &reload); err != nil && !isMissing(err) { // an older release does not have the route
		return err
	}
	if !reload.Restarting {
		return revive(c)
	}
	c.warn("the configuration has changed, so the node restarts and loses its non-durable queues that are not replicated")
	for _, w := range reload.Warnings {
		c.warn(w)
	}
	return c.awaitReload()
}

// awaitReload waits until the node has restarted.
func (c *call) awaitReload() error {
	before, err := c.describeNode()
	if err != nil {
		return err
	}
	visible := processExists(before.PID) // false if the node runs in another container
	return c.until(func() (bool, error) {
		self, err := c.node.Self(c.ctx)
		switch {
		case errors.Is(err, control.ErrUnreachable) && visible && !processExists(before.PID):
			return false, &failure{code: exitUnavailable, text: "The node exited while it applied the changed configuration. See its log for details."}
		case err != nil || self.Reloading || !self.Ready:
			return false, c.ctx.Err()
		case self.ReloadError != "":
			return false, &failure{code: exitUnavailable,
				text: "The node cannot start with the changed configuration, and stays in maintenance mode with the previous one: " + self.ReloadError}
		}
		return true, nil
	})
}
