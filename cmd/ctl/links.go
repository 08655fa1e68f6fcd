package ctl

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

// linkCommands returns the commands that control shovels and federation upstreams.
func linkCommands() []*command {
	shovel := func(verb, action string) func(*call, []string) error {
		return func(c *call, args []string) error {
			return changeLink(c, verb, "shovel", args[0], control.Path("shovels", "vhost", c.vhost, args[0], action))
		}
	}
	upstream := func(verb, action string) func(*call, []string) error {
		return func(c *call, args []string) error {
			return changeLink(c, verb, "federation upstream", args[0], control.Path("federation-upstreams", c.vhost, args[0], action))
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

func changeLink(c *call, verb, kind, name, path string) error {
	c.out.banner("%s %s '%s' in vhost '%s' ...", verb, kind, name, c.vhost)
	_, err := c.node.Put(c.ctx, path, nil)
	return c.succeeded(orMissing(err, &failure{code: exitData, text: "There is no " + kind + " '" + name + "' in vhost '" + c.vhost + "'"}))
}

// blankIfMissing returns a function that sets the missing columns of a row to "".
func blankIfMissing(fields []string) func(row) {
	return func(r row) {
		for _, field := range fields {
			r[field] = cmp.Or(r[field], any(""))
		}
	}
}

func shovelCommands() []*command {
	var force bool
	fields := columns("name vhost type state node forwarded pending remaining remaining_unacked last_changed termination_reason " +
		"source source_protocol source_queue source_exchange source_exchange_key source_address " +
		"destination destination_protocol destination_queue destination_exchange destination_exchange_key destination_address")
	return []*command{
		listing{
			path: at("shovels"), banner: bannerFunc("Shovel status on all nodes ...", nil),
			from: map[string]string{
				"last_changed": "timestamp", "termination_reason": "reason",
				"source": "src_uri", "source_protocol": "src_protocol", "source_queue": "src_queue",
				"source_exchange": "src_exchange", "source_exchange_key": "src_exchange_key", "source_address": "src_address",
				"destination": "dest_uri", "destination_protocol": "dest_protocol", "destination_queue": "dest_queue",
				"destination_exchange": "dest_exchange", "destination_exchange_key": "dest_exchange_key", "destination_address": "dest_address",
			},
			shape: blankIfMissing(fields),
		}.lists(command{
			use: "shovel_status", section: parameters, tools: inBoth, columns: fields,
			short: "Lists the shovels of all nodes and virtual hosts",
		}),
		{
			use: "restart_shovel [--vhost <vhost>] <name>", minArgs: 1, maxArgs: 1, section: parameters, tools: inCtl,
			short: "Restarts a shovel", long: "The shovel first finishes the messages that it has received, and keeps its src-delete-after progress.",
			run: func(c *call, args []string) error {
				c.out.banner("Restarting dynamic Shovel %s in virtual host %s", args[0], c.vhost)
				err := c.node.Delete(c.ctx, control.Path("shovels", "vhost", c.vhost, args[0], "restart"), "")
				return c.succeeded(orMissing(err, noShovel(c, args[0])))
			},
		},
		{
			use: "delete_shovel [--vhost <vhost>] [--force] <name>", minArgs: 1, maxArgs: 1, section: parameters, tools: inCtl,
			short: "Deletes a shovel",
			flags: func(f *pflag.FlagSet) {
				f.BoolVar(&force, "force", false, "delete the shovel even if its definition marks it as internal")
			},
			run: func(c *call, args []string) error { return deleteShovel(c, args[0], force) },
		},
	}
}

func deleteShovel(c *call, name string, force bool) error {
	c.out.banner("Deleting shovel %s in vhost %s", name, c.vhost)
	path := control.Path("shovels", "vhost", c.vhost, name)
	if force {
		path = control.Path("parameters", "shovel", c.vhost, name)
	}
	// Check that the shovel exists: RabbitMQ's command fails for an unknown shovel, but the API's DELETE succeeds.
	err := c.node.Get(c.ctx, path, new(any))
	if err == nil {
		err = c.node.Delete(c.ctx, path, "")
	}
	return c.succeeded(orMissing(err, noShovel(c, name)))
}

func noShovel(c *call, name string) error {
	return &failure{code: exitUnavailable, text: fmt.Sprintf("Shovel with the given name was not found in virtual host '%s'", c.vhost),
		precise: notInVHost("Shovel", name, c.vhost)}
}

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
					c.out.banner("Listing federation links which are down ...")
				} else {
					c.out.banner("Listing federation links ...")
				}
			},
			from:  map[string]string{"last_changed": "timestamp"},
			shape: blankIfMissing(fields),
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
			run: func(c *call, args []string) error { return restartFederationLink(c, args[0]) },
		},
	}
}

func restartFederationLink(c *call, id string) error {
	c.out.banner("Restarting federation link %s ...", id)
	var links []struct{ ID, VHost, Node string }
	if err := c.node.Get(c.ctx, control.Path("federation-links"), &links); err != nil {
		return err
	}
	notFound := &failure{code: exitUnavailable, text: "Link with the given ID was not found", precise: "Federation link '" + id + "' does not exist"}
	for _, l := range links {
		if l.ID == id {
			err := c.node.Delete(c.ctx, control.Path("federation-links", "vhost", l.VHost, id, cmp.Or(l.Node, "unassigned"), "restart"), "")
			return c.succeeded(orMissing(err, notFound))
		}
	}
	return notFound
}
