package ctl

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/management"
)

// pluginCommand has rabbitmq-plugins' commands below one of its own.
func (t *Tool) pluginCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "plugins <command>", Short: "Runs a rabbitmq-plugins command", Args: cobra.NoArgs}
	for _, c := range allCommands() {
		if c.tools == inPlugins {
			cmd.AddCommand(t.cobra(c))
		}
	}
	return cmd
}

func pluginCommands() []*command {
	var all bool
	mode := func(f *pflag.FlagSet) { // there is no difference
		f.Bool("online", false, "ignored; plugins are built in, so this command never contacts a node")
		f.Bool("offline", false, "ignored; plugins are built in, so this command never contacts a node")
	}
	modeOrAll := func(f *pflag.FlagSet) {
		mode(f)
		f.BoolVar(&all, "all", false, "apply to all plugins")
	}
	named := func(args []string) error {
		if len(args) == 0 && !all {
			return misuse("not enough arguments.")
		}
		return nil
	}
	return []*command{
		listPlugins(),
		{
			use: "enable <plugin1> [ <plugin2>] | --all [--offline] [--online]", maxArgs: -1, section: plugins, tools: inPlugins, offline: true, flags: modeOrAll,
			short: "Marks plugins as explicitly enabled; built-in plugins are always active",
			run: func(c *call, args []string) error {
				if err := named(args); err != nil {
					return err
				}
				c.banner("Enabling plugins:\n%s", strings.Join(args, "\n"))
				if all {
					args = management.PluginNames()
				}
				before, err := c.explicitPlugins()
				if err != nil {
					return err
				}
				return c.enabled(args, append(before, args...))
			},
		},
		{
			use: "set <plugin1> [ <plugin2>] [--offline] [--online]", maxArgs: -1, section: plugins, tools: inPlugins, offline: true, flags: mode,
			short: "Replaces the list of explicitly enabled plugins; built-in plugins stay active",
			run: func(c *call, args []string) error {
				c.banner("Enabling plugins:\n%s", strings.Join(args, "\n"))
				return c.enabled(args, slices.Clone(args))
			},
		},
		{
			use: "disable <plugin1> [ <plugin2>] | --all [--offline] [--online]", maxArgs: -1, section: plugins, tools: inPlugins, offline: true, flags: modeOrAll,
			short: "Removes plugins from the list of explicitly enabled plugins; built-in plugins stay active",
			long:  "To turn off the management or Prometheus endpoint, disable its listener in the configuration.",
			run: func(c *call, args []string) error {
				if err := named(args); err != nil {
					return err
				}
				c.banner("Disabling plugins:\n%s", strings.Join(args, "\n"))
				chosen, err := c.explicitPlugins()
				if err != nil {
					return err
				}
				if err := c.saveExplicitPlugins(slices.DeleteFunc(chosen, func(name string) bool { return all || slices.Contains(args, name) })); err != nil {
					return err
				}
				return c.printResult("Plugin configuration unchanged.", map[string]any{"result": "ok", "disabled": []string{}})
			},
		},
		{
			use: "is_enabled <plugin1> [ <plugin2>] [--offline] [--online]", minArgs: 1, maxArgs: -1, section: plugins, tools: inPlugins, offline: true, flags: mode,
			short: "Checks that the named plugins are available",
			run: func(c *call, args []string) error {
				if absent := absentPlugins(args); len(absent) > 0 {
					c.warnOfUnsupported(func(name string) bool { return slices.Contains(absent, name) })
					text := fmt.Sprintf("%s not enabled. Enabled plugins and dependencies: %s", pluginOrPlugins(absent), strings.Join(management.PluginNames(), ", "))
					return &failure{code: exitUnavailable, text: text, json: map[string]any{"result": "error", "message": text}}
				}
				return c.result("%s enabled", pluginOrPlugins(args))
			},
		},
		{
			use: "directories [--offline] [--online]", section: plugins, tools: inPlugins, offline: true, flags: mode,
			short: "Reports that Warren has no plugin directories",
			run: func(c *call, _ []string) error {
				return c.result("Warren has no plugin directories, because its plugins are built in")
			},
		},
	}
}

// enabledPluginsFile records the explicitly enabled plugins, in the format of RabbitMQ's file of the same name.
// All plugins are always active, but tools such as Ansible compare this list with their desired state.
const enabledPluginsFile = "enabled_plugins"

var word = regexp.MustCompile(`\w+`)

func (c *call) explicitPlugins() ([]string, error) {
	if c.url != "" { // a remote node's data directory is out of reach
		return nil, nil
	}
	b, err := os.ReadFile(filepath.Join(c.dataDir(), enabledPluginsFile))
	return word.FindAllString(string(b), -1), ignoreInaccessible(err)
}

// ignoreInaccessible drops the error if the data directory is missing, read-only or closed to this user.
func ignoreInaccessible(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) {
		return nil
	}
	return err
}

// saveExplicitPlugins stores the list that explicitPlugins returns.
func (c *call) saveExplicitPlugins(names []string) error {
	if c.url != "" {
		return nil
	}
	slices.Sort(names)
	return ignoreInaccessible(os.WriteFile(filepath.Join(c.dataDir(), enabledPluginsFile), []byte("["+strings.Join(slices.Compact(names), ",")+"].\n"), 0o644))
}

func pluginOrPlugins(names []string) string {
	if len(names) > 1 {
		return "Plugins " + strings.Join(names, ", ") + " are"
	}
	return "Plugin " + names[0] + " is"
}

func absentPlugins(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(management.PluginNames(), name) })
}

// warnOfUnsupported explains each plugin that the caller asked about and that Warren lacks.
func (c *call) warnOfUnsupported(asked func(name string) bool) {
	for _, p := range management.UnsupportedPlugins() {
		if asked(p.Name) && !c.machineReadable() {
			c.warn("plugin " + p.Name + " is not available: " + p.Description)
		}
	}
}

func (c *call) enabled(names, chosen []string) error {
	c.warnOfUnsupported(func(name string) bool { return slices.Contains(names, name) })
	// Scripts enable the sharding plugin to get x-modulus-hash, which is built in.
	absent := slices.DeleteFunc(absentPlugins(names), func(name string) bool { return name == management.ShardingPlugin })
	if len(absent) > 0 {
		return &failure{code: exitData, text: "The following plugins were not found: " + strings.Join(absent, ", ")}
	}
	if err := c.saveExplicitPlugins(chosen); err != nil {
		return err
	}
	return c.printResult("The following plugins have been configured:\n  "+strings.Join(management.PluginNames(), "\n  ")+"\nPlugin configuration unchanged.",
		map[string]any{"result": "ok", "enabled": []string{}, "set": management.PluginNames()})
}

func listPlugins() *command {
	var verbose, minimal, explicit, implicit bool
	return &command{
		use: "list [pattern] [--verbose] [--minimal] [--enabled] [--implicitly-enabled]", maxArgs: 1, section: plugins, tools: inPlugins, offline: true,
		short: "Lists the built-in plugins",
		flags: func(f *pflag.FlagSet) {
			f.BoolVarP(&verbose, "verbose", "v", false, "include descriptions")
			f.BoolVarP(&minimal, "minimal", "m", false, "show only plugin names")
			f.BoolVarP(&explicit, "enabled", "E", false, "show only explicitly enabled plugins")
			f.BoolVarP(&implicit, "implicitly-enabled", "e", false, "include implicitly enabled plugins (all built-in plugins)")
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
			c.banner("Listing plugins with pattern \"%s\" ...", pattern)
			chosen, err := c.explicitPlugins()
			if err != nil {
				return err
			}
			found := slices.DeleteFunc(management.Plugins(), func(p management.Plugin) bool {
				return !matches.MatchString(p.Name) || explicit && !implicit && !slices.Contains(chosen, p.Name)
			})
			if len(found) == 0 && !explicit {
				c.warnOfUnsupported(matches.MatchString)
			}
			return c.showPlugins(found, chosen, verbose, minimal)
		},
	}
}

func (c *call) showPlugins(found []management.Plugin, chosen []string, verbose, minimal bool) error {
	width := 0
	for _, p := range found {
		width = max(width, len(p.Name))
	}
	var lines []string
	if !minimal && !c.terse() {
		lines = []string{" Configured: E = explicitly enabled; e = implicitly enabled", " | Status: * = running", " |/"}
	}
	list := []map[string]any{}
	for _, p := range found {
		mark, enabled := "[e*] ", "implicit"
		if slices.Contains(chosen, p.Name) {
			mark, enabled = "[E*] ", "enabled"
		}
		switch {
		case minimal:
			lines = append(lines, p.Name)
		case verbose:
			lines = append(lines, mark+p.Name, "     Version:     \t"+c.Version, "     Dependencies:\t[]", "     Description: \t"+p.Description)
		default:
			lines = append(lines, mark+fmt.Sprintf("%-*s %s", width, p.Name, c.Version))
		}
		list = append(list, map[string]any{"name": p.Name, "version": c.Version, "running_version": c.Version, "enabled": enabled, "running": true})
	}
	return c.printResult(strings.Join(lines, "\n"), map[string]any{"status": "running", "format": "normal", "plugins": list})
}
