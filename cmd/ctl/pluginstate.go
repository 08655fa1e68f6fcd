package ctl

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/internal/xslices"
)

// pluginState reads and changes a node's enabled plugins. For a stopped node, it accesses the data directory directly.
type pluginState struct {
	call *call
	node *nodeAPI

	online, offline bool // --online and --offline
	// strict makes the command fail if the node or its data directory is missing. It is set if the command names an optional plugin.
	// Built-in plugins are always active, so a command that names only built-in plugins can succeed without a node.
	strict bool

	running  bool // the node answered
	settings []control.Setting
}

// readPlugins finds the node for a command that names the given plugins, and returns its current status.
func readPlugins(c *call, names []string) (s *pluginState, status plugins.Status, err error) {
	s = &pluginState{call: c, node: &c.node, online: c.changed("online"), offline: c.changed("offline")}
	s.strict = slices.ContainsFunc(names, plugins.IsOptional)
	if s.strict && s.online && s.offline {
		return nil, status, badArgument("Bad argument: Cannot set both online and offline")
	}
	if c.node.Client, err = c.find(); err != nil {
		if s.strict {
			return nil, status, err
		}
		c.node.Client = nil
		return s, status, nil
	}
	status, err = s.status()
	return s, status, err
}

// status returns the current state.
func (s *pluginState) status() (status plugins.Status, err error) {
	switch {
	case !s.node.IsLocal():
		if status, err = s.remoteStatus(); !s.strict {
			err = nil
		}
		return status, err
	case !s.offline:
		err = s.node.Get(s.call.ctx, "/plugins", &status)
		if s.running = err == nil; s.running {
			err = s.node.Get(s.call.ctx, "/settings", &s.settings)
		}
		if s.running || !s.mayUseFiles(err) {
			return s.withNamed(status), err
		}
	}
	status.Explicit, s.settings = configuredPlugins()
	choices, err := plugins.Load(s.node.Place())
	return s.withNamed(plugins.Status{Explicit: choices.Explicit(status.Explicit), Disabled: choices.Disabled}), s.unlessHarmless(err)
}

// withNamed adds the plugins in the setting enabled_plugins. The node itself reports only the optional ones.
func (s *pluginState) withNamed(status plugins.Status) plugins.Status {
	named := xslices.Find(s.settings, func(x control.Setting) bool { return x.Key == "enabled_plugins" })
	status.Explicit = plugins.Choices{Enabled: status.Explicit, Disabled: status.Disabled}.Explicit(plugins.Parse(named.Value))
	return status
}

// mayUseFiles reports whether the command may fall back to the data directory after a request failed with err. The fallback is allowed if
// the node is unreachable, or if its version lacks the endpoint (404).
func (s *pluginState) mayUseFiles(err error) bool {
	absent := (errors.Is(err, control.ErrUnreachable) && s.call.ctx.Err() == nil) || isNotFound(err)
	return absent && !(s.online && s.strict)
}

// remoteStatus reads the status from /api/nodes. That endpoint does not distinguish explicitly enabled plugins from their dependencies.
func (s *pluginState) remoteStatus() (status plugins.Status, err error) {
	name, err := s.node.name()
	if err != nil {
		return status, err
	}
	var node nodeJSON
	err = s.node.Get(s.call.ctx, control.Path("nodes", name), &node)
	s.running = err == nil
	active := plugins.WithDependencies(node.EnabledPlugins)
	return plugins.Status{Explicit: active, Running: active}, err
}

// change applies a plugin change and returns the new status.
func (s *pluginState) change(before plugins.Status, change plugins.Change) (after plugins.Status, err error) {
	wanted := plugins.Choices{Enabled: before.Explicit, Disabled: before.Disabled}.Apply(change)
	after = plugins.Status{Explicit: wanted.Enabled, Disabled: wanted.Disabled}
	warnEach(s.call.out.warn, after.Warnings())
	affectsProtocols := !slices.Equal(before.Enabled(), after.Enabled())
	s.strict = s.strict || affectsProtocols
	switch {
	case s.node.Client == nil, !s.node.IsLocal() && !affectsProtocols:
		return before, nil
	case !s.node.IsLocal():
		return before, &failure{code: exitUsage,
			text: "Plugins cannot be enabled or disabled over the HTTP API. Run this command on the node's machine, without --url or WARREN_URL."}
	case s.call.dryRun:
		fmt.Fprintln(s.call.out.stderr, "Dry run: would change the plugins of the node at", s.node.Place())
		fmt.Fprintln(s.call.out.stderr, "Dry run: not checked: whether the node can store and apply the change")
		return before, nil
	case s.running:
		err = s.node.Post(s.call.ctx, "/plugins", change, &after)
		return s.withNamed(after), err
	}
	if err := s.save(change); s.unlessHarmless(err) != nil {
		return before, fmt.Errorf("cannot record the plugins in the data directory: %w; "+
			"run this command as the node's user, or select the directory with --data", err)
	} else if err != nil {
		s.call.out.banner("The change was not recorded: %v", err)
		after = before
	}
	return after, nil
}

func (s *pluginState) save(change plugins.Change) error {
	dir := s.node.Place()
	choices, err := plugins.Load(dir)
	if err == nil && s.strict { // the directory is missing if the node has never been started
		err = os.MkdirAll(dir, 0o750)
	}
	if err != nil {
		return err
	}
	return choices.Apply(change).Save(dir)
}

// unlessHarmless returns nil if err is harmless, and err otherwise. A missing, read-only or inaccessible data directory is harmless if the
// command involves only built-in plugins.
func (s *pluginState) unlessHarmless(err error) error {
	if !s.strict && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)) {
		return nil
	}
	return err
}

// active returns the plugins that are listed as enabled. For a running node, it leaves out the optional plugins that do not run.
func (s *pluginState) active(status plugins.Status) []string {
	if s.running {
		return plugins.Without(status.Listed(), plugins.Without(plugins.Names(), status.Running))
	}
	return status.Listed()
}
