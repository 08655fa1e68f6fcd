package ctl

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cmd/control"
)

// lifecycleCommands returns the commands that stop a node or take it out of service.
func lifecycleCommands() []*command {
	var idempotent bool
	wait := true
	return []*command{
		{
			use: "stop [--idempotent] [<pidfile>]", maxArgs: 1, section: nodes, tools: inCtl, defaultTimeout: 120,
			short: "Moves the node's queue leaders to other nodes, then stops the node",
			flags: func(f *pflag.FlagSet) {
				f.BoolVar(&idempotent, "idempotent", false, "succeed even if the node is not running")
			},
			run: func(c *call, _ []string) error {
				name, err := c.nodeName()
				if errors.Is(err, control.ErrUnreachable) && idempotent {
					return c.printValue("The node is no longer running")
				}
				if err != nil {
					return err
				}
				c.banner("Stopping and halting node %s ...", name)
				return c.stopped(c.stop(true))
			},
		},
		{
			use: "shutdown [--wait]", section: nodes, tools: inCtl, defaultTimeout: 120, short: "Stops the node and waits for it to exit",
			flags: func(f *pflag.FlagSet) {
				f.BoolVar(&wait, "wait", true, "wait for the node to exit")
				f.Bool("no-wait", false, "return without waiting for the node to exit")
			},
			run: func(c *call, _ []string) error {
				self, err := c.node.Self(c.ctx)
				if err != nil {
					return err
				}
				wait = wait && !c.changed("no-wait")
				c.banner("Shutting down RabbitMQ node %s running at PID %d", self.Name, self.PID)
				if wait {
					c.banner("Waiting for PID %d to terminate", self.PID)
				}
				if err := c.stop(wait); err != nil || !wait {
					return c.stopped(err)
				}
				return c.printResult(fmt.Sprintf("RabbitMQ node %s running at PID %d successfully shut down", self.Name, self.PID),
					map[string]any{"result": "ok", "node": self.Name})
			},
		},
		adminCommand("suspend_listeners", inCtl, connections, "Stops accepting client connections; existing connections stay open",
			"Will suspend client connection listeners on node %s. The node will no longer accept client connections!",
			func(c *call) error { return c.sendAdminCommand(http.MethodPut, "", "suspension") }),
		adminCommand("resume_listeners", inCtl, connections, "Resumes accepting client connections",
			"Will resume client connection listeners on node %s. The node will now accept client connections",
			func(c *call) error { return c.sendAdminCommand(http.MethodDelete, "", "suspension") }),
		adminCommand("rotate_logs", inCtl, nodes, "Reopens the log file after external rotation (same as SIGHUP)", "Rotating logs for node %s ...",
			func(c *call) error { return c.sendAdminCommand(http.MethodPost, "", "log", "rotation") }),
		adminCommand("force_gc", inCtl, nodes, "Runs garbage collection and returns free memory to the operating system",
			"Will ask all processes on node %s to schedule a full sweep GC",
			func(c *call) error { return c.sendAdminCommand(http.MethodPost, "", "collection") }),
		adminCommand("drain", inUpgrade, nodes, "Puts the node in maintenance mode, in which it serves no clients and leads no queues",
			"Will put node %s into maintenance mode. The node will no longer serve any client traffic!", drain),
		adminCommand("revive", inUpgrade, nodes, "Takes the node out of maintenance mode",
			"Will put node %s back into regular operating mode. The node will again serve client traffic and host primary queue replicas.", revive),
		adminCommand("stop_app", inCtl, nodes, "Puts the node in maintenance mode (same as drain); the node remains a cluster member",
			"Stopping rabbit application on node %s ...", drain),
		startAppCommand(),
	}
}

// adminCommand returns a command that takes no arguments and performs one action on the target node.
func adminCommand(name string, of programs, in section, short, banner string, do func(*call) error) *command {
	return &command{
		use: name, section: in, tools: of, short: short,
		run: func(c *call, _ []string) error {
			node, err := c.targetNodeName()
			if err != nil {
				return err
			}
			c.banner(banner, node)
			return c.succeeded(do(c))
		},
	}
}

func drain(c *call) error  { return c.maintain(http.MethodPut) }
func revive(c *call) error { return c.maintain(http.MethodDelete) }

// maintain turns maintenance mode on or off for the target node. If --url is given, --node can select another cluster member.
func (c *call) maintain(method string) error {
	name, err := c.targetNodeName()
	if err != nil {
		return err
	}
	if method == http.MethodPut {
		defer c.showDrainProgress(name)()
	}
	return c.node.Send(c.ctx, method, control.Path("warren", "nodes", name, "maintenance"), nil)
}

// sendAdminCommand sends a request to /api/warren/nodes/{target node}/{what}. A non-empty value is sent in the body.
func (c *call) sendAdminCommand(method, value string, what ...string) error {
	name, err := c.targetNodeName()
	if err != nil {
		return err
	}
	var body any
	if value != "" {
		body = map[string]string{"value": value}
	}
	return c.node.Send(c.ctx, method, control.Path(append([]string{"warren", "nodes", name}, what...)...), body)
}

// targetNodeName returns the name of the command's target node. If --url is given, --node can select any cluster member.
func (c *call) targetNodeName() (string, error) {
	if c.url == "" || c.target.node == "" || c.target.node == defaultNodeName {
		return c.nodeName()
	}
	all, err := c.nodes()
	if err != nil {
		return "", err
	}
	for _, n := range all {
		if management.IsCalled(n.Name, c.target.node) {
			return n.Name, nil
		}
	}
	return "", &failure{code: exitUnavailable, text: fmt.Sprintf("Node %s is not a member of the cluster. cluster_status lists the members.", c.target.node)}
}

// stop asks the node to exit. If wait is true, it blocks until the node stops responding.
func (c *call) stop(wait bool) error {
	err := c.node.Post(c.ctx, "/stop", nil, nil)
	if errors.Is(err, control.ErrUnreachable) && c.ctx.Err() == nil {
		err = nil // the node exited before it could respond
	}
	if err != nil || !wait || c.dryRun {
		return err
	}
	return c.until(func() (bool, error) {
		_, err := c.node.Self(c.ctx)
		return errors.Is(err, control.ErrUnreachable) && c.ctx.Err() == nil, c.ctx.Err()
	})
}

// stopped finishes a command that stopped the node. Unlike c.succeeded, it uses the cached node name, since the node cannot answer.
func (c *call) stopped(err error) error {
	if err != nil || c.formatter != "json" {
		return err
	}
	return c.printJSON(map[string]any{"result": "ok", "node": c.name})
}
