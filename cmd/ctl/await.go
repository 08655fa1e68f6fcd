package ctl

import (
	"errors"
	"net/http"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/control"
)

func awaitCommands() []*command {
	var process int
	return []*command{
		{
			use: "await_startup", section: nodes, tools: inCtl, defaultTimeout: 300, short: "Waits until the node has started and is serving clients",
			run: func(c *call, _ []string) error { return c.succeeded(c.until(c.isReady)) },
		},
		{
			use: "await_online_nodes <count>", minArgs: 1, maxArgs: 1, section: clustering, tools: inCtl,
			defaultTimeout: 300, short: "Waits until at least <count> cluster nodes are running",
			run: func(c *call, args []string) error {
				count, err := strconv.Atoi(args[0])
				if err != nil || count < 1 {
					return badArgument("Bad argument: " + args[0])
				}
				name, err := c.nodeName()
				if err != nil {
					return err
				}
				c.banner("Will wait for at least %d nodes to join the cluster of %s. Timeout: %.0f seconds.", count, name, c.timeout)
				return c.succeeded(c.until(func() (bool, error) {
					nodes, err := c.nodes()
					if r, refused := errors.AsType[*control.Refusal](err); refused && r.Code == http.StatusServiceUnavailable {
						return false, nil // the node has no cluster yet
					}
					running := 0
					for _, n := range nodes {
						if n.Running {
							running++
						}
					}
					return running >= count, err
				}))
			},
		},
		{
			use: "wait [<pidfile>] [--pid|-P <pid>]", maxArgs: 1, section: nodes, tools: inBoth, defaultTimeout: 10,
			short: "Waits until the node is serving clients, and fails if the given process exits first",
			flags: func(f *pflag.FlagSet) { f.IntVarP(&process, "pid", "P", 0, "process ID of the node") },
			run: func(c *call, args []string) error {
				switch {
				case process != 0 && len(args) == 1:
					return misuse("Cannot specify both pid and pidfile")
				case process == 0 && len(args) == 0:
					return misuse("No pid or pidfile specified")
				}
				return c.wait(process, args)
			},
		},
	}
}

// isReady reports whether a starting node is ready. It searches for the node's data directory on every call, because the directory cannot
// be found until the node listens on its control socket.
func (c *call) isReady() (bool, error) {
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

func (c *call) wait(pid int, file []string) error {
	if len(file) == 1 {
		c.banner("Waiting for pid file '%s' to appear", file[0])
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
		c.banner("pid is %d", pid)
	}
	c.banner("Waiting for the node while OS process '%d' is running", pid)
	return c.succeeded(c.until(func() (bool, error) {
		if !processExists(pid) {
			return false, &failure{code: exitSoftware, text: "Error: process is not running.", bare: true}
		}
		return c.isReady()
	}))
}
