package ctl

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/xslices"
)

// lifecycleCommands returns the commands that stop a node or take it out of service.
func lifecycleCommands() []*command {
	var idempotent bool
	wait := true
	return []*command{
		{
			use: "stop [--idempotent] [<pidfile>]", maxArgs: 1, section: nodes, tools: inCtl, defaultTimeout: 120,
			short: "Moves the node's queue leaders to other nodes, stops the node and waits for it to exit",
			flags: func(f *pflag.FlagSet) {
				f.BoolVar(&idempotent, "idempotent", false, "succeed even if the node is not running")
			},
			run: func(c *call, _ []string) error {
				name, err := c.node.name()
				if errors.Is(err, control.ErrUnreachable) && idempotent {
					return c.printValue("The node is no longer running")
				}
				if err != nil {
					return err
				}
				c.out.banner("Stopping and halting node %s ...", name)
				return reportStopped(c, stopNode(c, true))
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
				c.out.banner("Shutting down RabbitMQ node %s running at PID %d", self.Name, self.PID)
				if wait {
					c.out.banner("Waiting for PID %d to terminate", self.PID)
				}
				if err := stopNode(c, wait); err != nil || !wait || c.dryRun {
					return reportStopped(c, err)
				}
				return c.out.print(fmt.Sprintf("RabbitMQ node %s running at PID %d successfully shut down", self.Name, self.PID),
					map[string]any{"result": "ok", "node": self.Name})
			},
		},
		adminCommand("suspend_listeners", inCtl, connections, "Stops accepting client connections; existing connections stay open",
			"Will suspend client connection listeners on node %s. The node will no longer accept client connections!",
			func(c *call) error { return sendAdminCommand(c, http.MethodPut, "", "suspension") }),
		adminCommand("resume_listeners", inCtl, connections, "Resumes accepting client connections",
			"Will resume client connection listeners on node %s. The node will now accept client connections",
			func(c *call) error { return sendAdminCommand(c, http.MethodDelete, "", "suspension") }),
		adminCommand("rotate_logs", inCtl, nodes, "Reopens the log file after external rotation (same as SIGHUP)", "Rotating logs for node %s ...",
			func(c *call) error { return sendAdminCommand(c, http.MethodPost, "", "log", "rotation") }),
		adminCommand("force_gc", inCtl, nodes, "Runs garbage collection and returns free memory to the operating system",
			"Will ask all processes on node %s to schedule a full sweep GC",
			func(c *call) error { return sendAdminCommand(c, http.MethodPost, "", "collection") }),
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
			c.out.banner(banner, node)
			if err = do(c); isMissing(err) && c.node.self != nil && c.node.self.Waiting != "" { // a starting node knows no members
				return &failure{code: exitUnavailable, text: "Node " + node + " has not joined its cluster yet" + refusal(c.node.self)}
			}
			return c.succeeded(err)
		},
	}
}

func drain(c *call) error  { return setMaintenance(c, http.MethodPut) }
func revive(c *call) error { return setMaintenance(c, http.MethodDelete) }

// setMaintenance turns maintenance mode on or off for the target node. If --url is given, --node can select another cluster member.
func setMaintenance(c *call, method string) error {
	name, err := c.targetNodeName()
	if err != nil {
		return err
	}
	if method == http.MethodPut {
		defer showDrainProgress(c, name)()
	}
	return c.node.Send(c.ctx, method, control.Path("warren", "nodes", name, "maintenance"), nil)
}

// sendAdminCommand sends a request to /api/warren/nodes/{target node}/{what}. A non-empty value is sent in the body.
func sendAdminCommand(c *call, method, value string, what ...string) error {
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

// stopNode asks the node to exit. If wait is true, it blocks until the node has unlocked its data directory, which is its last step.
func stopNode(c *call, wait bool) error {
	err := c.node.Post(c.ctx, "/stop", nil, nil)
	if errors.Is(err, control.ErrUnreachable) && c.ctx.Err() == nil {
		err = nil // the node exited before it could respond
	}
	if err != nil || !wait || c.dryRun {
		return err
	}
	socketClosed := false
	return c.until(func() (bool, error) {
		_, err := c.node.Self(c.ctx)
		switch {
		case c.ctx.Err() != nil:
			return false, c.ctx.Err()
		case !errors.Is(err, control.ErrUnreachable):
			return socketClosed, nil // a socket that is open again belongs to a restarted node
		}
		socketClosed = true
		inUse, err := dataDirInUse(c.node.DataDir())
		return !inUse, err
	})
}

// reportStopped finishes a command that stopped the node. Unlike c.succeeded, it uses the cached node name, since the node cannot answer.
func reportStopped(c *call, err error) error {
	if err != nil || c.formatter != "json" {
		return err
	}
	return c.out.printJSON(map[string]any{"result": "ok", "node": c.node.cachedName})
}

// showDrainProgress shows a draining node's leadership transfers until the returned function is called.
func showDrainProgress(c *call, node string) (ended func()) {
	given := func() (int, error) {
		var cluster struct {
			Nodes []struct {
				Name  string
				Leads int
			}
		}
		err := c.node.Get(c.ctx, control.Path("warren", "cluster"), &cluster)
		for _, n := range cluster.Nodes {
			if n.Name == node {
				return -n.Leads, err
			}
		}
		return 0, err
	}
	if !isTerminal(c.out.stderr) || c.dryRun {
		return func() {}
	}
	before, err := given()
	if err != nil {
		return func() {}
	}
	return c.out.showProgress("transferring leadership", given, -before)
}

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
		c.out.warn("start_app with --url does not reread the configuration; " +
			"to apply changes, run stop_app and start_app on the node's machine")
		return revive(c)
	}
	var reload control.Reload
	if err := c.node.Post(c.ctx, "/reload", nil, &reload); err != nil && !isNotFound(err) { // an older release does not have the route
		return err
	}
	if !reload.Restarting {
		return revive(c)
	}
	c.out.warn("the configuration has changed, so the node restarts and loses its non-durable queues that are not replicated")
	warnEach(c.out.warn, reload.Warnings)
	return awaitReload(c)
}

// awaitReload waits until the node has restarted.
func awaitReload(c *call) error {
	before, err := c.node.describe()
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

func awaitCommands() []*command {
	var process int
	return []*command{
		{
			use: "await_startup", section: nodes, tools: inCtl, defaultTimeout: 300, short: "Waits until the node has started",
			run: func(c *call, _ []string) error {
				return c.succeeded(c.until(func() (bool, error) { return isReady(c) }))
			},
		},
		{
			use: "await_online_nodes <count>", minArgs: 1, maxArgs: 1, section: clustering, tools: inCtl,
			defaultTimeout: 300, short: "Waits until at least <count> cluster nodes are running",
			run: func(c *call, args []string) error {
				count, err := strconv.Atoi(args[0])
				if err != nil || count < 1 {
					return badArgument("Bad argument: " + args[0])
				}
				name, err := c.node.name()
				if err != nil {
					return err
				}
				c.out.banner("Will wait for at least %d nodes to join the cluster of %s. Timeout: %.0f seconds.", count, name, c.timeout)
				return c.succeeded(c.until(func() (bool, error) {
					nodes, err := c.node.nodes()
					if refusedWith(err, http.StatusServiceUnavailable) != nil {
						return false, nil // the node has no cluster yet
					}
					running := xslices.Count(nodes, func(n nodeJSON) bool { return n.Running })
					return running >= count, err
				}))
			},
		},
		{
			use: "wait [<pidfile>] [--pid|-P <pid>]", maxArgs: 1, section: nodes, tools: inBoth, defaultTimeout: 10,
			short: "Waits until the node has started, and fails if the given process exits first",
			flags: func(f *pflag.FlagSet) { f.IntVarP(&process, "pid", "P", 0, "process ID of the node") },
			run: func(c *call, args []string) error {
				switch {
				case process != 0 && len(args) == 1:
					return misuse("Cannot specify both pid and pidfile")
				case process == 0 && len(args) == 0:
					return misuse("No pid or pidfile specified")
				}
				return waitForProcess(c, process, args)
			},
		},
	}
}

// isReady reports whether a starting node is ready. It searches for the node's data directory on every call, because the directory cannot
// be found until the node listens on its control socket.
func isReady(c *call) (bool, error) {
	node, err := c.find()
	if err != nil {
		return false, err
	}
	self, err := node.Self(c.ctx)
	if errors.Is(err, control.ErrUnreachable) && c.ctx.Err() == nil {
		return false, nil
	}
	return err == nil && self.Ready, err
}

func waitForProcess(c *call, pid int, file []string) error {
	if len(file) == 1 {
		c.out.banner("Waiting for pid file '%s' to appear", file[0])
		err := c.until(func() (bool, error) {
			b, err := tlsfiles.ReadText(file[0])
			if errors.Is(err, os.ErrNotExist) || (err == nil && len(b) == 0) {
				return false, nil
			}
			if err != nil {
				return false, &failure{code: exitSoftware, text: "Error: could not read pid. Detail: " + err.Error(), bare: true}
			}
			if pid, err = strconv.Atoi(strings.TrimSpace(string(b))); err != nil {
				return false, &failure{code: exitSoftware, text: "Error: garbage in pid file.", bare: true}
			}
			return true, nil
		})
		if err != nil {
			return err
		}
		c.out.banner("pid is %d", pid)
	}
	c.out.banner("Waiting for the node while OS process '%d' is running", pid)
	return c.succeeded(c.until(func() (bool, error) {
		if !processExists(pid) {
			return false, &failure{code: exitSoftware, text: "Error: process is not running.", bare: true}
		}
		return isReady(c)
	}))
}
