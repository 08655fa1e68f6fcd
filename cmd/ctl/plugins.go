package ctl

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/internal/xslices"
)

const pluginHelp = "The plugins for STOMP, MQTT, WebSocket and the stream protocol start and stop their listeners at once, on this node only. " +
	"The choice is kept in the data directory and overrides the configuration. All other plugins are built in, and stay active even if they are listed as disabled. " +
	"Enabling a plugin that Warren lacks fails, unless clients do not depend on it, as with rabbitmq_top. Then it is listed as enabled, but no code runs for it."

func pluginCommands() []*command {
	var all bool
	mode := func(f *pflag.FlagSet) {
		f.Bool("online", false, "fail if the node is not running")
		f.Bool("offline", false, "use only the node's files; a change takes effect when the node next starts")
	}
	modeOrAll := func(f *pflag.FlagSet) {
		mode(f)
		f.BoolVar(&all, "all", false, "apply to all plugins")
	}
	named := func(args []string) error {
		if len(args) > 0 && all {
			return badArgument("Bad argument: Cannot set both --all and a list of plugins")
		}
		if len(args) == 0 && !all {
			return misuse("not enough arguments.")
		}
		return nil
	}
	return []*command{
		listPlugins(),
		{
			use: "enable <plugin1> [ <plugin2>] | --all [--offline] [--online]", maxArgs: -1, section: pluginSection, tools: inPlugins, offline: true, flags: modeOrAll,
			short: "Enables plugins and their dependencies", long: pluginHelp,
			run: func(c *call, args []string) error {
				if err := named(args); err != nil {
					return err
				}
				c.out.banner("Enabling plugins:\n%s", strings.Join(args, "\n"))
				if all {
					args = append(management.PluginNames(), plugins.Names()...)
				}
				return enablePlugins(c, plugins.Change{Enable: args})
			},
		},
		{
			use: "set <plugin1> [ <plugin2>] [--offline] [--online]", maxArgs: -1, section: pluginSection, tools: inPlugins, offline: true, flags: mode,
			short: "Enables the named plugins and disables all others", long: pluginHelp,
			run: func(c *call, args []string) error {
				c.out.banner("Enabling plugins:\n%s", strings.Join(args, "\n"))
				return enablePlugins(c, plugins.Change{Enable: args, Replace: true})
			},
		},
		{
			use: "disable <plugin1> [ <plugin2>] | --all [--offline] [--online]", maxArgs: -1, section: pluginSection, tools: inPlugins, offline: true, flags: modeOrAll,
			short: "Disables plugins and the plugins that depend on them, and closes their connections",
			long:  pluginHelp + " To turn off the management or Prometheus endpoint, disable its listener in the configuration.",
			run: func(c *call, args []string) error {
				if err := named(args); err != nil {
					return err
				}
				c.out.banner("Disabling plugins:\n%s", strings.Join(args, "\n"))
				return changePlugins(c, plugins.Change{Disable: args, Replace: all}, false)
			},
		},
		{
			use: "is_enabled <plugin1> [ <plugin2>] [--offline] [--online]", minArgs: 1, maxArgs: -1,
			section: pluginSection, tools: inPlugins, offline: true, flags: mode,
			short: "Checks that the named plugins are enabled", run: checkPlugins,
		},
		{
			use: "directories [--offline] [--online]", section: pluginSection, tools: inPlugins, offline: true, flags: mode,
			short: "Reports that Warren has no plugin directories",
			run: func(c *call, _ []string) error {
				return c.out.result("Warren has no plugin directories, because its plugins are built in")
			},
		},
	}
}

func pluginOrPlugins(names []string) string {
	if len(names) > 1 {
		return "Plugins " + strings.Join(names, ", ") + " are"
	}
	return "Plugin " + names[0] + " is"
}

// warnOfUnsupported prints a warning for each unsupported plugin whose name matches the predicate.
func warnOfUnsupported(c *call, asked func(name string) bool) {
	for _, p := range management.UnsupportedPlugins() {
		if asked(p.Name) && !c.out.machineReadable() {
			c.out.warn("plugin " + p.Name + " is not available: " + p.Description)
		}
	}
}

func checkPlugins(c *call, names []string) error {
	state, status, err := readPlugins(c, names)
	if err != nil {
		return err
	}
	warnEach(c.out.warn, status.Warnings())
	active := state.active(status)
	absent := plugins.Without(names, active)
	if len(absent) == 0 {
		return c.out.result("%s enabled", pluginOrPlugins(names))
	}
	warnOfUnsupported(c, func(name string) bool { return slices.Contains(absent, name) })
	text := fmt.Sprintf("%s not enabled. Enabled plugins and dependencies: %s", pluginOrPlugins(absent), strings.Join(active, ", "))
	return &failure{code: exitUnavailable, text: text, json: map[string]any{"result": "error", "message": text}}
}

func enablePlugins(c *call, change plugins.Change) error {
	if absent := plugins.Without(change.Enable, plugins.AllNames()); len(absent) > 0 {
		warnOfUnsupported(c, func(name string) bool { return slices.Contains(absent, name) })
		return &failure{code: exitData, text: "The following plugins were not found: " + strings.Join(absent, ", ")}
	}
	return changePlugins(c, change, true)
}

// changePlugins enables and disables plugins, and reports the result in the same words as rabbitmq-plugins.
func changePlugins(c *call, change plugins.Change, listAll bool) error {
	state, before, err := readPlugins(c, slices.Concat(change.Enable, change.Disable))
	if err != nil {
		return err
	}
	after, err := state.change(before, change)
	if err != nil {
		return err
	}
	was, is := state.active(before), state.active(after)
	enabled, disabled := plugins.Without(is, was), plugins.Without(was, is)
	var lines []string
	section := func(verb string, names []string) {
		if len(names) > 0 {
			lines = append(lines, "The following plugins have been "+verb+":\n  "+strings.Join(names, "\n  "))
		}
	}
	if listAll {
		section("configured", is)
	}
	section("enabled", enabled)
	section("disabled", disabled)
	var outcome []string
	if n := xslices.Count(disabled, plugins.IsOptional); n > 0 {
		outcome = append(outcome, fmt.Sprintf("stopped %d plugins.", n))
	}
	if n := xslices.Count(enabled, plugins.IsOptional); n > 0 {
		outcome = append(outcome, fmt.Sprintf("started %d plugins.", n))
	}
	mode := "online"
	switch {
	case slices.Equal(was, is):
		lines = append(lines, "Plugin configuration unchanged.")
	case state.running:
		lines = append(append(lines, ""), outcome...)
	default:
		lines = append(lines, "", "Offline change; changes will take effect at broker restart.", "Data directory: "+c.node.Place())
	}
	if !state.running {
		mode = "offline"
	}
	return c.out.print(strings.Join(lines, "\n"), map[string]any{"result": "ok", "mode": mode, "enabled": enabled, "disabled": disabled, "set": is})
}

// listedPlugin is one row of the output of `plugins list`.
type listedPlugin struct {
	plugins.Plugin
	enabled string // "enabled", "implicit" or "not_enabled"
	running bool
}

// describePlugins returns all plugins, sorted by name. A skipped plugin is included only while it is enabled.
func describePlugins(status plugins.Status) (list []listedPlugin) {
	enabled, running := status.Listed(), append(management.PluginNames(), status.Running...)
	for _, p := range plugins.All() {
		line := listedPlugin{p, "not_enabled", slices.Contains(running, p.Name)}
		switch {
		case slices.Contains(status.Explicit, p.Name):
			line.enabled = "enabled"
		case slices.Contains(enabled, p.Name):
			line.enabled = "implicit"
		case management.IsHarmlessPlugin(p.Name):
			continue
		}
		list = append(list, line)
	}
	return list
}

func (p listedPlugin) mark() string {
	configured, status := map[string]string{"enabled": "E", "implicit": "e", "not_enabled": " "}[p.enabled], " "
	if p.running {
		status = "*"
	}
	return "[" + configured + status + "] "
}

func listPlugins() *command {
	var verbose, minimal, explicit, implicit bool
	return &command{
		use: "list [pattern] [--verbose] [--minimal] [--enabled] [--implicitly-enabled]", maxArgs: 1, section: pluginSection, tools: inPlugins, offline: true,
		short: "Lists the plugins and their state",
		flags: func(f *pflag.FlagSet) {
			f.BoolVarP(&verbose, "verbose", "v", false, "include descriptions")
			f.BoolVarP(&minimal, "minimal", "m", false, "show only plugin names")
			f.BoolVarP(&explicit, "enabled", "E", false, "show only explicitly enabled plugins")
			f.BoolVarP(&implicit, "implicitly-enabled", "e", false, "show only explicitly and implicitly enabled plugins")
		},
		run: func(c *call, args []string) error {
			if verbose && minimal {
				return badArgument("Bad argument: Cannot set both verbose and minimal")
			}
			pattern := ".*"
			if len(args) == 1 {
				pattern = args[0]
			}
			matches, err := regexp.Compile(pattern)
			if err != nil {
				return badArgument("Bad argument: " + err.Error())
			}
			c.out.banner("Listing plugins with pattern \"%s\" ...", pattern)
			_, status, err := readPlugins(c, nil)
			if err != nil {
				return err
			}
			found := slices.DeleteFunc(describePlugins(status), func(p listedPlugin) bool {
				hidden := (implicit && p.enabled == "not_enabled") || (explicit && !implicit && p.enabled != "enabled")
				return hidden || !matches.MatchString(p.Name)
			})
			if len(found) == 0 && !explicit {
				warnOfUnsupported(c, matches.MatchString)
			}
			warnEach(c.out.warn, status.Warnings())
			return showPlugins(c, found, verbose, minimal)
		},
	}
}

func showPlugins(c *call, found []listedPlugin, verbose, minimal bool) error {
	width := 0
	for _, p := range found {
		width = max(width, len(p.Name))
	}
	var lines []string
	if !minimal && !c.out.terse() {
		lines = []string{" Configured: E = explicitly enabled; e = implicitly enabled", " | Status: * = running", " |/"}
	}
	list := []map[string]any{}
	for _, p := range found {
		switch {
		case minimal:
			lines = append(lines, p.Name)
		case verbose:
			lines = append(lines, p.mark()+p.Name, "     Version:     \t"+c.tool.Version,
				"     Dependencies:\t["+strings.Join(p.Needs, ",")+"]", "     Description: \t"+p.Description)
		default:
			lines = append(lines, p.mark()+fmt.Sprintf("%-*s %s", width, p.Name, c.tool.Version))
		}
		list = append(list, map[string]any{"name": p.Name, "version": c.tool.Version, "running_version": c.tool.Version, "enabled": p.enabled, "running": p.running})
	}
	return c.out.print(strings.Join(lines, "\n"), map[string]any{"status": "running", "format": "normal", "plugins": list})
}
