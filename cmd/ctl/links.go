package ctl

import (
	"slices"

	"github.com/warrenmq/warren/cmd/control"
)

// linkCommands returns the commands that control shovels and federation upstreams.
func linkCommands() []*command {
	shovel := func(verb, action string) func(*call, []string) error {
		return func(c *call, args []string) error {
			return c.changeLink(verb, "shovel", args[0], control.Path("shovels", "vhost", c.vhost, args[0], action))
		}
	}
	upstream := func(verb, action string) func(*call, []string) error {
		return func(c *call, args []string) error {
			return c.changeLink(verb, "federation upstream", args[0], control.Path("federation-upstreams", c.vhost, args[0], action))
		}
	}
	return slices.Concat(shovelCommands(), federationCommands(), []*command{
		{
			use: "pause_shovel [--vhost <vhost>] <name>", minArgs: 1, maxArgs: 1, section: parameters, tools: inCtl,
			short: "Stops a shovel until it is resumed", run: shovel("Pausing", "pause"),
		},
		{
			use: "resume_shovel [--vhost <vhost>] <name>", minArgs: 1, maxArgs: 1, section: parameters, tools: inCtl,
			short: "Starts a paused shovel", run: shovel("Resuming", "resume"),
		},
		{
			use: "pause_federation_upstream [--vhost <vhost>] <name>", minArgs: 1, maxArgs: 1, section: parameters, tools: inCtl,
			short: "Stops all links of a federation upstream until it is resumed", run: upstream("Pausing", "pause"),
		},
		{
			use: "resume_federation_upstream [--vhost <vhost>] <name>", minArgs: 1, maxArgs: 1, section: parameters, tools: inCtl,
			short: "Starts the links of a paused federation upstream", run: upstream("Resuming", "resume"),
		},
	})
}

func (c *call) changeLink(verb, kind, name, path string) error {
	c.banner("%s %s '%s' in vhost '%s' ...", verb, kind, name, c.vhost)
	_, err := c.node.Put(c.ctx, path, nil)
	if isMissing(err) {
		return &failure{code: exitData, text: "There is no " + kind + " '" + name + "' in vhost '" + c.vhost + "'"}
	}
	return c.succeeded(err)
}
