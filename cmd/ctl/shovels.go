package ctl

import (
	"cmp"
	"fmt"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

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
			shape: func(r row) {
				for _, field := range fields {
					r[field] = cmp.Or(r[field], any(""))
				}
			},
		}.lists(command{
			use: "shovel_status", section: parameters, tools: inBoth, columns: fields,
			short: "Lists the shovels of all nodes and virtual hosts",
		}),
		{
			use: "restart_shovel [--vhost <vhost>] <name>", minArgs: 1, maxArgs: 1, section: parameters, tools: inCtl,
			short: "Restarts a shovel", long: "The shovel first finishes the messages that it has received, and keeps its src-delete-after progress.",
			run: func(c *call, args []string) error {
				c.banner("Restarting dynamic Shovel %s in virtual host %s", args[0], c.vhost)
				err := c.node.Delete(c.ctx, control.Path("shovels", "vhost", c.vhost, args[0], "restart"), "")
				return c.succeeded(orMissing(err, c.noShovel()))
			},
		},
		{
			use: "delete_shovel [--vhost <vhost>] [--force] <name>", minArgs: 1, maxArgs: 1, section: parameters, tools: inCtl,
			short: "Deletes a shovel",
			flags: func(f *pflag.FlagSet) {
				f.BoolVar(&force, "force", false, "delete the shovel even if its definition marks it as internal")
			},
			run: func(c *call, args []string) error { return c.deleteShovel(args[0], force) },
		},
	}
}

func (c *call) deleteShovel(name string, force bool) error {
	c.banner("Deleting shovel %s in vhost %s", name, c.vhost)
	path := control.Path("shovels", "vhost", c.vhost, name)
	if force {
		path = control.Path("parameters", "shovel", c.vhost, name)
	}
	// Check that the shovel exists: RabbitMQ's command fails for an unknown shovel, but the API's DELETE succeeds.
	err := c.node.Get(c.ctx, path, new(any))
	if err == nil {
		err = c.node.Delete(c.ctx, path, "")
	}
	return c.succeeded(orMissing(err, c.noShovel()))
}

func (c *call) noShovel() error {
	return &failure{code: exitUnavailable, text: fmt.Sprintf("Shovel with the given name was not found in virtual host '%s'", c.vhost)}
}
