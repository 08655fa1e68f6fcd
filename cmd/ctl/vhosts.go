package ctl

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/errcode"
)

func noVHost(name string) error {
	return &failure{code: exitData, text: fmt.Sprintf("Virtual host '%s' does not exist", name), bare: true}
}

// vhostMetadata holds the flags that describe a virtual host.
type vhostMetadata struct {
	description, tags, queueType string
	protected                    bool
}

func (m *vhostMetadata) flags(f *pflag.FlagSet) {
	f.StringVarP(&m.description, "description", "d", "", "description of the virtual host")
	f.StringVar(&m.tags, "tags", "", "comma-separated list of tags")
	f.StringVar(&m.queueType, "default-queue-type", "", "type of the queues that are declared without x-queue-type: quorum, classic or stream")
}

// given returns a request body with only the flags that were set.
func (m *vhostMetadata) given(c *call) (map[string]any, error) {
	v := map[string]any{}
	for flag, value := range map[string]any{"description": m.description, "tags": m.tags,
		"default-queue-type": m.queueType, "protected-from-deletion": m.protected} {
		if c.changed(flag) {
			v[strings.ReplaceAll(flag, "-", "_")] = value
		}
	}
	if t := m.queueType; t != "" && t != "quorum" && t != "classic" && t != "stream" {
		return nil, &failure{code: exitUsage, text: fmt.Sprintf("Unsupported default queue type '%s'", t)}
	}
	return v, nil
}

func vhostCommands() []*command {
	var added, updated vhostMetadata
	return []*command{
		listing{path: at("vhosts"), defaults: columns("name"), banner: bannerFunc("Listing vhosts ...", nil)}.lists(command{
			use: "list_vhosts [--no-table-headers] [<column> ...]", short: "Lists virtual hosts", section: vhosts, tools: inBoth,
			columns: columns("name description tags default_queue_type protected_from_deletion tracing cluster_state metadata"),
		}),
		{
			use:     "add_vhost <vhost> [--description <description> --tags \"<tag1>,<tag2>,<...>\" --default-queue-type <quorum|classic|stream>]",
			minArgs: 1, maxArgs: 1, section: vhosts, tools: inCtl, short: "Creates a virtual host", flags: added.flags,
			run: func(c *call, args []string) error {
				v, err := added.given(c)
				if err != nil {
					return err
				}
				c.out.banner("Adding vhost %q ...", args[0])
				_, err = c.node.Put(c.ctx, control.Path("vhosts", args[0]), v)
				if hasCode(err, errcode.VHostLimit) {
					return &failure{code: exitUsage, text: err.Error()}
				}
				return c.succeeded(err)
			},
		},
		{
			use: "update_vhost_metadata <vhost> [--description=<description>] [--tags=\"<tag1>,<tag2>,<...>\"] " +
				"[--default-queue-type=<quorum|classic|stream>] [--protected-from-deletion=<true|false>]",
			minArgs: 1, maxArgs: 1, section: vhosts, tools: inCtl, short: "Updates a virtual host's description, tags, default queue type or deletion protection",
			flags: func(f *pflag.FlagSet) {
				updated.flags(f)
				f.BoolVar(&updated.protected, "protected-from-deletion", false, "protect the virtual host from deletion")
			},
			run: func(c *call, args []string) error {
				v, err := updated.given(c)
				if err != nil {
					return err
				}
				if len(v) == 0 {
					return misuse("not enough arguments.")
				}
				c.out.banner("Updating metadata of vhost %q ...", args[0])
				return changeVHost(c, args[0], v)
			},
		},
		{
			use: "set_vhost_tags <vhost> <tag> [...]", minArgs: 1, maxArgs: -1, section: vhosts, tools: inCtl, short: "Sets a virtual host's tags",
			run: func(c *call, args []string) error {
				c.out.banner("Setting tags for vhost %q to [%s] ...", args[0], strings.Join(args[1:], ", "))
				return changeVHost(c, args[0], map[string]any{"tags": strings.Join(args[1:], ",")})
			},
		},
		protection("enable_vhost_deletion_protection", "Protects a virtual host from deletion",
			"Protecting virtual host %q from removal by updating its metadata...", true),
		protection("disable_vhost_deletion_protection", "Removes a virtual host's deletion protection",
			"Removing deletion protection from virtual host %q by updating its metadata...", false),
		{
			use: "delete_vhost <vhost>", minArgs: 1, maxArgs: 1, section: vhosts, tools: inCtl,
			short: "Deletes a virtual host, including its queues and messages",
			run: func(c *call, args []string) error {
				c.out.banner("Deleting vhost %q ...", args[0])
				err := c.node.Delete(c.ctx, control.Path("vhosts", args[0]), "")
				if err == nil && c.dryRun {
					return previewVHostDeletion(c, args[0])
				}
				return c.succeeded(orMissing(err, noVHost(args[0])))
			},
		},
	}
}

func protection(name, short, banner string, on bool) *command {
	return &command{
		use: name + " <vhost>", minArgs: 1, maxArgs: 1, section: vhosts, tools: inCtl, short: short,
		run: func(c *call, args []string) error {
			c.out.banner(banner, args[0])
			return changeVHost(c, args[0], map[string]any{"protected_from_deletion": on})
		},
	}
}

// changeVHost updates the given fields of an existing virtual host.
func changeVHost(c *call, name string, change map[string]any) error {
	var found map[string]any
	if err := c.node.Get(c.ctx, control.Path("vhosts", name), &found); err != nil {
		return orMissing(err, &failure{code: exitData, text: fmt.Sprintf("Virtual host %q does not exist", name)})
	}
	_, err := c.node.Put(c.ctx, control.Path("vhosts", name), change)
	return c.succeeded(err)
}

func previewVHostDeletion(c *call, name string) error {
	var found []queueCounts
	if err := c.node.Get(c.ctx, control.Path("queues", name)+"?columns=vhost,messages,messages_scheduled,messages_dlx", &found); err != nil {
		return orMissing(err, noVHost(name))
	}
	found = slices.DeleteFunc(found, func(q queueCounts) bool { return inOtherVHost(q.VHost, name) })
	total, scheduled, deadLetters := new(uint64), uint64(0), uint64(0)
	for _, q := range found {
		scheduled, deadLetters = scheduled+q.Scheduled, deadLetters+q.DeadLetters
		if q.Messages == nil {
			total = nil
			break
		}
		*total += *q.Messages
	}
	return c.wouldDo(fmt.Sprintf("delete the virtual host and %d queue(s) with %s", len(found), reportedMessages(total)+alsoDeleted(scheduled, deadLetters)),
		row{"queues": len(found), "selected": total, "scheduled": scheduled, "pending_dead_letters": deadLetters})
}

func traceCommands() []*command {
	return []*command{
		{
			use: "trace_on [--vhost <vhost>]", section: vhosts, tools: inCtl,
			short: "Copies a virtual host's messages to amq.rabbitmq.trace, on all nodes or the one named with --node (until a node restarts)",
			run:   func(c *call, _ []string) error { return setTracing(c, http.MethodPut, "Starting", "enabled") },
		},
		{
			use: "trace_off [--vhost <vhost>]", section: vhosts, tools: inCtl,
			short: "Stops tracing a virtual host, on all nodes or the one named with --node",
			run:   func(c *call, _ []string) error { return setTracing(c, http.MethodDelete, "Stopping", "disabled") },
		},
	}
}

func setTracing(c *call, method, verb, state string) error {
	path := control.Path("warren", "vhosts", c.vhost, "tracing")
	if c.target.node != "" && c.target.node != defaultNodeName {
		name, err := c.targetNodeName()
		if err != nil {
			return err
		}
		path += "?node=" + url.QueryEscape(name)
	}
	c.out.banner("%s tracing for vhost %q ...", verb, c.vhost)
	if err := c.node.Send(c.ctx, method, path, nil); err != nil {
		return orMissing(err, noVHost(c.vhost))
	}
	if c.dryRun {
		return c.wouldDo("set tracing to "+state+" for vhost "+c.vhost, nil)
	}
	return c.out.result("Trace %s for vhost %s", state, c.vhost)
}
