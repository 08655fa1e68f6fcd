package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/internal/xmaps"
	"github.com/warrenmq/warren/internal/xslices"
)

// enabledPlugins is the name of both Warren's configuration key and RabbitMQ's plugin list file.
const enabledPlugins = "enabled_plugins"

func (s *Settings) plugins() []Setting {
	return []Setting{
		{Flag: "enabled-plugins", InFile: true, Value: parsed(&s.pluginNames, "list", func(text string) ([]string, error) { return plugins.Parse(text), nil }),
			Meaning: "Plugins to turn on, comma separated: " + strings.Join(plugins.Names(), ", ") + ". " +
				"The default is the list in the file enabled_plugins beside the configuration files."},
	}
}

// pluginOf returns the optional plugin configured by key, or "" if the key belongs to no optional plugin.
func pluginOf(key string) string {
	prefix, _, _ := strings.Cut(key, ".")
	if name := "rabbitmq_" + prefix; plugins.IsOptional(name) {
		return name
	}
	return ""
}

// fromPluginLines applies the lines that configure optional plugins, and returns the other lines. An invalid line keeps its plugin from
// starting, but not the node. Earlier releases accepted any value for these keys, so a fatal error would break upgrades.
func (s *Settings) fromPluginLines(rows table, lines []conf.Setting) (others []conf.Setting) {
	byPlugin := make(map[string][]conf.Setting)
	for _, line := range lines {
		if name := pluginOf(line.Key); name != "" && (conf.Known(line.Key) || s.table.reads(line.Key)) {
			byPlugin[name] = append(byPlugin[name], line)
		} else {
			others = append(others, line)
		}
	}
	for _, name := range plugins.Names() {
		if applied, err := s.fromLines(rows, byPlugin[name]); err != nil {
			rows.keepInvalidListeners(applied)
			s.markInvalid(name, err)
		}
	}
	return others
}

// markInvalid keeps a plugin from starting.
func (s *Settings) markInvalid(plugin string, err error) {
	p := &s.Node.Protocols
	xmaps.Put(&p.Invalid, plugin, errors.Join(p.Invalid[plugin], err))
}

// keepInvalidListeners stores listener addresses even if they cannot be parsed. The plugin then counts as enabled and reports the bad
// address. Dropping the address would leave the protocol disabled without any message.
func (t table) keepInvalidListeners(lines []conf.Setting) {
	for _, row := range t {
		v, isText := row.Value.(*value[string])
		found := row.found(lines)
		if !isText || !strings.HasSuffix(row.Flag, "-listen") || len(found) == 0 {
			continue
		}
		if _, err := v.parse(row.text(found)); err != nil {
			*v.to, row.source, row.setAs = row.text(found), found[0].Place(), found[0].Key
		}
	}
}

// fromRabbitMQsPlugins reads RabbitMQ's list of enabled plugins. The order of precedence is: RabbitMQ's environment
// variables, the enabled_plugins key, the file at RabbitMQ's default path.
func (s *Settings) fromRabbitMQsPlugins(from conf.Sources) error {
	const listVariable, fileVariable = "RABBITMQ_ENABLED_PLUGINS", "RABBITMQ_ENABLED_PLUGINS_FILE"
	row := s.row("enabled-plugins")
	list, _ := from.Environment(listVariable)
	named, _ := from.Environment(fileVariable)
	var files []string
	switch {
	case list == "ALL":
		return row.set(strings.Join(plugins.Names(), ","), listVariable, enabledPlugins)
	case list != "":
		return row.set(list, listVariable, enabledPlugins)
	case named != "":
		files = []string{named}
	case row.source == "default":
		dirs := s.configDirs()
		if s.files == "" && !slices.Contains(dirs, warrenDir) {
			dirs = append(dirs, warrenDir, rabbitmqDir)
		}
		files = xslices.Map(dirs, func(dir string) string { return filepath.Join(dir, enabledPlugins) })
	}
	for _, file := range files {
		switch text, err := from.Read(file); {
		case err == nil:
			names, err := plugins.ParseFile(text)
			if err != nil {
				s.pluginsLost = true
				s.reportPluginError(fmt.Errorf("%s: %w (this file turns no protocol on until it is corrected)", file, err))
				return nil
			}
			return row.set(strings.Join(names, ","), file, enabledPlugins)
		case named != "" || !errors.Is(err, fs.ErrNotExist):
			s.pluginsLost = true
			s.warn("cannot read the list of enabled plugins, so it turns no protocol on: %v", err)
			return nil
		}
	}
	return nil
}

// completePlugins enables the optional plugins listed in enabled_plugins. It reports unsupported and unknown plugins.
func (s *Settings) completePlugins() (errs error) {
	origin, unsupported := s.origins()["enabled-plugins"], management.UnsupportedPlugins()
	s.Node.Protocols.Plugins = nil
	for _, name := range plugins.WithExampleProtocols(s.pluginNames) {
		switch i := slices.IndexFunc(unsupported, func(p management.Plugin) bool { return p.Name == name }); {
		case plugins.IsOptional(name):
			s.Node.Protocols.Plugins = append(s.Node.Protocols.Plugins, name)
		case name == "none" || slices.Contains(management.PluginNames(), name):
		case management.IsHarmlessPlugin(name):
			s.warn("%s: plugin %s is not available: %s", origin.Prefix(), name, unsupported[i].Description)
		case i >= 0:
			s.reportPluginError(fmt.Errorf("%s: plugin %s is not available: %s", origin.Prefix(), name, unsupported[i].Description))
		case origin.Place != "":
			hint := ""
			if near := conf.Nearest(name, plugins.Names()); near != "" {
				hint = "; did you mean " + near + "?"
			}
			s.warn("%s: plugin %s is unknown and has no effect in Warren%s", origin.Prefix(), name, hint)
		default:
			errs = errors.Join(errs, fmt.Errorf("%s: unknown plugin %q; use one of: %s", origin.Prefix(), name, strings.Join(plugins.Names(), ", ")))
		}
	}
	if !origin.Default || s.pluginsLost {
		errs = errors.Join(errs, s.holdUnlistedListeners())
	}
	return errs
}

// holdUnlistedListeners keeps the Erlang section of a disabled plugin from opening a port. RabbitMQ ignores such a section, so files keep
// one long after the plugin is gone. Other listeners of unlisted plugins do open, with a warning.
func (s *Settings) holdUnlistedListeners() (errs error) {
	p := &s.Node.Protocols
	p.Dormant = nil
	listed := slices.Concat(s.pluginNames, plugins.WithDependencies(p.Plugins))
	for _, row := range s.table {
		section, _, _ := strings.Cut(row.setAs, ".")
		plugin, name, address := "rabbitmq_"+section, s.erlang.nameOf(row), row.Value.String()
		if row.Value.Type() != "addresses" || address == "" || address == node.Nowhere || slices.Contains(listed, plugin) {
			continue
		}
		if name == "" || !plugins.IsOptional(plugin) {
			if plugins.IsOptional(plugin) || (name != "" && section != "listeners") { // management and metrics are always on
				s.warn("%s: %s opens a port, although the list of enabled plugins lacks %s; enable the plugin, or set %s=none",
					row.source, cmp.Or(name, row.setAs), plugin, variableOf(row.Flag))
			}
			continue
		}
		problem := fmt.Sprintf("%s: %s opens no port, because the list of enabled plugins lacks %s", row.source, name, plugin)
		lines := row.found(s.erlang.beneath)
		if kept := row.sharedAddresses(lines); kept == "" {
			p.Dormant = append(p.Dormant, row.Flag)
		} else { // rabbitmq.conf needs no plugin, so the section must not close its listener
			for _, line := range lines {
				s.Warnings = slices.DeleteFunc(s.Warnings, func(w string) bool { return strings.HasPrefix(w, line.Place()+": "+line.Key+" has no effect") })
			}
			problem += fmt.Sprintf(", and %s in %s opens only %s", lines[0].Key, lines[0].Place(), kept)
			errs = errors.Join(errs, row.set(kept, lines[0].Place(), lines[0].Key))
		}
		s.warn("%s; enable the plugin, or remove its section", problem)
	}
	return errs
}

// sharedAddresses returns the addresses in lines that the listener's current value serves too. It leaves out the others, which 0.5.0 did
// not open.
func (s *Setting) sharedAddresses(lines []conf.Setting) string {
	var current, wanted string
	if len(lines) == 0 || addresses(&current, "").Set(s.Value.String()) != nil || addresses(&wanted, "").Set(s.text(lines)) != nil {
		return ""
	}
	return strings.Join(slices.DeleteFunc(split(wanted), func(address string) bool {
		port := portOf(address)
		return !slices.ContainsFunc(split(current), func(a string) bool { return a == address || a == port || a == "0.0.0.0"+port || a == "[::]"+port })
	}), ",")
}

// reportPluginError records an error in the list of plugins for CheckPlugins. The server only logs it as a warning, because earlier
// releases started with such a list.
func (s *Settings) reportPluginError(err error) {
	s.warn("%v", err)
	s.pluginErrors = errors.Join(s.pluginErrors, err)
}

// CheckPlugins returns an error if the list of plugins is malformed, if it names a missing plugin that clients depend on, or if a
// configuration file enables a protocol with invalid settings. The error is not fatal: the server logs it and starts without those plugins.
// For a disabled protocol, invalid settings cause only warnings.
func (s *Settings) CheckPlugins() error {
	enabled, disabled := s.Node.CheckPlugins()
	if disabled != nil {
		s.warn("if it is enabled, %s", strings.ReplaceAll(disabled.Error(), "\n", "; "))
	}
	return errors.Join(s.pluginErrors, enabled)
}
