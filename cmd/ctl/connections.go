package ctl

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

func connectionCommands() []*command {
	var o closing
	return []*command{
		{
			use: "close_connection <connection pid> <explanation>", minArgs: 2, maxArgs: 2, section: connections, tools: inCtl,
			short: "Closes a connection and sends the explanation to the client",
			long:  "Identify the connection by its pid or its name. `list_connections pid name` shows both.",
			run: func(c *call, args []string) error {
				c.out.banner("Closing connection %s, reason: %s...", args[0], args[1])
				name, err := connectionName(c, args[0])
				if err == nil {
					err = c.node.Delete(c.ctx, control.Path("connections", name), args[1])
				}
				return c.succeeded(orMissing(err, &failure{code: exitData, text: fmt.Sprintf("connection '%s' not found", args[0])}))
			},
		},
		{
			use:     "close_all_connections [--vhost <vhost> --limit <limit>] [-n <node> --global] [--per-connection-delay <delay>] <explanation>",
			minArgs: 1, maxArgs: 1, section: connections, tools: inCtl, short: "Closes all connections in a virtual host, or all connections to the node with --global",
			long: "A node that does not respond to the listing is named in a warning, and its connections are left out. " +
				"If a node stops responding later, the command closes the other connections and exits with 69.",
			flags: func(f *pflag.FlagSet) {
				f.BoolVar(&o.global, "global", false, "close the node's connections in all virtual hosts")
				f.IntVar(&o.limit, "limit", 0, "maximum number of connections to close; 0 means no limit (ignored with --global)")
				f.IntVar(&o.delay, "per-connection-delay", 0, "milliseconds to wait after closing each connection")
			},
			run: func(c *call, args []string) error { return closeAllConnections(c, args[0], o) },
		},
		{
			use: "close_all_user_connections <username> <explanation>", minArgs: 2, maxArgs: 2, section: connections, tools: inCtl,
			short: "Closes all of a user's connections",
			run: func(c *call, args []string) error {
				c.out.banner("Closing connections of user %s, reason: %s...", args[0], args[1])
				err := c.node.Delete(c.ctx, control.Path("connections", "username", args[0]), args[1])
				if err == nil && c.dryRun {
					return previewUserDisconnect(c, args[0])
				}
				return c.succeeded(err)
			},
		},
	}
}

// closing holds the options for closing connections: the selection criteria and the rate.
type closing struct {
	global bool
	limit  int
	delay  int // milliseconds
}

func closeAllConnections(c *call, explanation string, o closing) error {
	path := control.Path("vhosts", c.vhost, "connections")
	self := ""
	switch {
	case o.limit < 0:
		return misuse("--limit must not be negative")
	case o.delay < 0:
		return misuse("--per-connection-delay must not be negative")
	case o.global:
		if c.changed("vhost") || o.limit > 0 {
			c.out.warn("--vhost and --limit are ignored with --global, as in RabbitMQ")
		}
		var err error
		if self, err = c.targetNodeName(); err != nil {
			return err
		}
		path = control.Path("connections")
		c.out.banner("Closing all connections to node %s (across all vhosts), reason: %s...", self, explanation)
	case o.limit > 0:
		c.out.banner("Closing %d connections in vhost %s, reason: %s...", o.limit, c.vhost, explanation)
	default:
		c.out.banner("Closing all connections in vhost %s, reason: %s...", c.vhost, explanation)
	}
	var silent []string // the nodes that did not respond to the latest request; its warning ends with their names
	warn := c.node.Warn
	c.node.Warn = func(text string) {
		_, names, _ := strings.Cut(text, ": ")
		silent = strings.Split(names, ", ")
		warn(text)
	}
	var found []struct{ Name, Node string }
	if err := c.node.Get(c.ctx, path+"?columns=name,node", &found); err != nil {
		return orMissing(err, noVHost(c.vhost))
	}
	tried, closed, unconfirmed := 0, 0, 0
	for _, f := range found {
		if (o.global && f.Node != self) || (!o.global && o.limit > 0 && tried == o.limit) {
			continue
		}
		tried, silent = tried+1, nil
		switch err := c.node.Delete(c.ctx, control.Path("connections", f.Name), explanation); {
		case refusedWith(err, http.StatusServiceUnavailable) != nil, isMissing(err) && slices.Contains(silent, f.Node):
			unconfirmed++ // one slow node must not keep the connections of the others open
			continue
		case isMissing(err): // the connection has already closed
			continue
		case err != nil:
			return err
		}
		closed++
		if c.dryRun {
			continue
		}
		if err := c.pause(time.Duration(o.delay) * time.Millisecond); err != nil {
			return err
		}
	}
	if c.dryRun {
		return wouldClose(c, closed)
	}
	if unconfirmed > 0 {
		text := fmt.Sprintf("closed %d connection(s), but %d may still be open, because their nodes did not respond in time; try again", closed, unconfirmed)
		return &failure{code: exitUnavailable, text: text}
	}
	return c.printValue(fmt.Sprintf("Closed %d connections", closed))
}

func wouldClose(c *call, count int) error {
	text := fmt.Sprintf("close %d connection(s)", count)
	return c.wouldDo(text, row{"selected": count, "value": "Would " + text})
}

func previewUserDisconnect(c *call, user string) error {
	names, err := c.node.names("connections", "username", user)
	if err != nil {
		return err
	}
	return wouldClose(c, len(names))
}

// connectionName returns the name of the connection identified by an Erlang-style process ID from a listing.
func connectionName(c *call, named string) (string, error) {
	if !strings.HasPrefix(named, "<") {
		return named, nil
	}
	var found []struct{ Name, Node string }
	if err := c.node.Get(c.ctx, control.Path("connections")+"?columns=name,node", &found); err != nil {
		return "", err
	}
	for _, f := range found {
		if pid(f.Node, f.Name) == named {
			return f.Name, nil
		}
	}
	return named, nil // the connection has already closed
}
