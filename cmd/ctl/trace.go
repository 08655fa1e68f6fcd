package ctl

import (
	"net/http"
	"net/url"

	"github.com/warrenmq/warren/cmd/control"
)

func traceCommands() []*command {
	return []*command{
		{
			use: "trace_on [--vhost <vhost>]", section: vhosts, tools: inCtl,
			short: "Copies a virtual host's messages to amq.rabbitmq.trace, on all nodes or the one named with --node (until a node restarts)",
			run:   func(c *call, _ []string) error { return c.setTracing(http.MethodPut, "Starting", "enabled") },
		},
		{
			use: "trace_off [--vhost <vhost>]", section: vhosts, tools: inCtl,
			short: "Stops tracing a virtual host, on all nodes or the one named with --node",
			run:   func(c *call, _ []string) error { return c.setTracing(http.MethodDelete, "Stopping", "disabled") },
		},
	}
}

func (c *call) setTracing(method, verb, state string) error {
	path := control.Path("warren", "vhosts", c.vhost, "tracing")
	if c.target.node != "" && c.target.node != defaultNodeName {
		name, err := c.targetNodeName()
		if err != nil {
			return err
		}
		path += "?node=" + url.QueryEscape(name)
	}
	c.banner("%s tracing for vhost %q ...", verb, c.vhost)
	if err := c.node.Send(c.ctx, method, path, nil); err != nil {
		return orMissing(err, noVHost(c.vhost))
	}
	return c.result("Trace %s for vhost %s", state, c.vhost)
}
