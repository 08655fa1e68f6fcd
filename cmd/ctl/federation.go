package ctl

import (
	"cmp"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

func federationCommands() []*command {
	var onlyDown bool
	fields := columns("id vhost type exchange upstream_exchange queue upstream_queue upstream uri " +
		"status error local_connection last_changed node reason warning forwarded pending")
	return []*command{
		listing{
			path: func(*call, []string) []string {
				if onlyDown {
					return []string{"federation-links", "state", "down"}
				}
				return []string{"federation-links"}
			},
			banner: func(c *call, _ []string) {
				if onlyDown {
					c.banner("Listing federation links which are down ...")
				} else {
					c.banner("Listing federation links ...")
				}
			},
			from: map[string]string{"last_changed": "timestamp"},
			shape: func(r row) {
				for _, field := range fields {
					r[field] = cmp.Or(r[field], any(""))
				}
			},
		}.lists(command{
			use: "federation_status [--only-down]", section: parameters, tools: inBoth, columns: fields,
			short: "Lists the federation links of all nodes and virtual hosts",
			flags: func(f *pflag.FlagSet) {
				f.BoolVar(&onlyDown, "only-down", false, "list only the links that have failed or are paused")
			},
		}),
		{
			use: "restart_federation_link <link_id>", minArgs: 1, maxArgs: 1, section: parameters, tools: inCtl,
			short: "Restarts a federation link", long: "federation_status shows the ID. The link keeps its upstream queue and the messages in it.",
			run: func(c *call, args []string) error { return c.restartFederationLink(args[0]) },
		},
	}
}

func (c *call) restartFederationLink(id string) error {
	c.banner("Restarting federation link %s ...", id)
	var links []struct{ ID, VHost, Node string }
	if err := c.node.Get(c.ctx, control.Path("federation-links"), &links); err != nil {
		return err
	}
	notFound := &failure{code: exitUnavailable, text: "Link with the given ID was not found"}
	for _, l := range links {
		if l.ID == id {
			err := c.node.Delete(c.ctx, control.Path("federation-links", "vhost", l.VHost, id, cmp.Or(l.Node, "unassigned"), "restart"), "")
			return c.succeeded(orMissing(err, notFound))
		}
	}
	return notFound
}
