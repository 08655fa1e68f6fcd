// Package runner opens, serves and closes the listeners of a node's optional protocols. It also applies rabbitmq-plugins commands at
// runtime.
//
// The package is protocol-agnostic. A successful command is recorded in the data directory. A failed command changes nothing.
package runner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/internal/certs"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

// Config describes a node's optional protocols.
type Config struct {
	Dir string // the data directory
	// Named are the plugins in the setting enabled_plugins.
	Named []string
	// Configured maps each plugin enabled in the configuration to the setting that enables it.
	Configured map[string]string
	// Required lists the plugins that the node needs in order to start. The failure of any other plugin is only logged.
	Required []string
	// Invalid holds the configuration errors, by plugin. A plugin with errors never starts.
	Invalid map[string]error
	Ports   []Port
	Mounts  []Mount
	// Certificates, if set, lists the certificates of the open ports.
	Certificates *certs.Inventory
	// Changed, if set, is called with the running plugins after Start and after each command.
	Changed func(running []string)

	Listen func(addr string) (net.Listener, error)
	Logger *slog.Logger
}

// Runner runs the enabled plugins.
type Runner struct {
	cfg    Config
	failed chan error // receives the error of a listener that stopped unexpectedly

	// changing serializes the operations that open or close sockets. Lock changing before mu.
	changing sync.Mutex
	choices  plugins.Choices
	closed   bool

	// The fields below are written under both locks.
	mu        sync.Mutex
	serving   bool // between Start and Close
	suspended bool
	state     state
}

// state holds the running plugins and their ports.
type state struct {
	explicit []string
	disabled []string
	plugins  map[string]*scope
	ports    map[*Port]*openPort
	failures map[string]error
}

// scope is the lifetime of a group of connections.
type scope struct {
	ctx     context.Context
	cancel  context.CancelFunc
	active  sync.WaitGroup
	mounted map[string]*listener.WebSocket // by path; guarded by the runner's mu
}

func newScope() *scope {
	s := &scope{mounted: make(map[string]*listener.WebSocket)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

var errClosed = errors.New("the node is stopping")

// Open binds the ports of the enabled plugins. Clients are not accepted before Start.
func Open(cfg Config) (*Runner, error) {
	r := &Runner{cfg: cfg, failed: make(chan error, 1)}
	choices, _ := plugins.Load(cfg.Dir) // Start reports the error
	next, err := r.prepare(choices, cfg.Required)
	if err != nil {
		return nil, err
	}
	r.choices, r.state = choices, next
	return r, nil
}

// Start begins serving clients, which continues until Close. It first reloads the plugin choices from the data directory, because
// rabbitmq-plugins writes there directly if it runs during startup, before the control socket exists.
func (r *Runner) Start() error {
	r.changing.Lock()
	defer r.changing.Unlock()
	choices, err := plugins.Load(r.cfg.Dir)
	if pruned := choices.Pruned(r.configured()); err == nil && !pruned.Equal(choices) {
		choices, err = pruned, pruned.Save(r.cfg.Dir)
	}
	if err != nil {
		r.cfg.Logger.Error("cannot use the plugin lists in the data directory; check their owner and permissions", "error", err)
	}
	next, err := r.prepare(choices, r.cfg.Required)
	if err != nil {
		return err
	}
	r.choices = choices
	r.commit(next, true)
	for _, name := range xslices.Filter(choices.Disabled, plugins.IsOptional) {
		r.cfg.Logger.Warn("plugin is configured but was disabled with rabbitmq-plugins; to turn it on, run rabbitmq-plugins enable "+name,
			"plugin", name, "configured_by", r.cfg.Configured[name])
	}
	for _, name := range slices.Sorted(maps.Keys(next.failures)) {
		r.cfg.Logger.Error("plugin could not start, so the node runs without it", "plugin", name, "enabled_by", r.reason(name), "error", next.failures[name])
	}
	return nil
}

// Run waits until ctx ends or a listener fails, and then closes all listeners and connections.
func (r *Runner) Run(ctx context.Context) (err error) {
	select {
	case <-ctx.Done():
	case err = <-r.failed:
	}
	return errors.Join(err, r.Close())
}

// Close closes all listeners and waits for their connections to end. It is idempotent.
func (r *Runner) Close() error {
	r.changing.Lock()
	defer r.changing.Unlock()
	r.closed = true
	r.commit(state{}, false)
	return nil
}

// Change enables and disables plugins. It returns after the connections of the disabled plugins have ended.
func (r *Runner) Change(change plugins.Change) (plugins.Status, error) {
	r.changing.Lock()
	defer r.changing.Unlock()
	if r.closed {
		return plugins.Status{}, errClosed
	}
	saved, err := plugins.Load(r.cfg.Dir) // reload, because an offline command may have changed the files
	if err != nil {
		return plugins.Status{}, fmt.Errorf("cannot read the plugins in the data directory: %w", err)
	}
	choices := saved.Apply(change).Pruned(r.configured())
	next, err := r.prepare(choices, change.Enable)
	if err != nil {
		return plugins.Status{}, err
	}
	if !choices.Equal(saved) {
		if err := choices.Save(r.cfg.Dir); err != nil {
			r.discard(next)
			return plugins.Status{}, fmt.Errorf("cannot record the plugins in the data directory: %w", err)
		}
	}
	r.choices = choices
	r.commit(next, r.serving)
	return r.Status(), nil
}

// Status reports which plugins are enabled and which run.
func (r *Runner) Status() plugins.Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := plugins.Status{Explicit: r.state.explicit, Disabled: r.state.disabled, Running: slices.Sorted(maps.Keys(r.state.plugins)), Failures: make(map[string]string)}
	for name, err := range r.state.failures {
		s.Failures[name] = err.Error()
	}
	return s
}

func (r *Runner) configured() []string { return slices.Collect(maps.Keys(r.cfg.Configured)) }

// prepare opens the ports for the given choices and returns the new state. It does not modify the current state. It fails if a required
// plugin or one of its dependencies cannot start.
func (r *Runner) prepare(choices plugins.Choices, required []string) (state, error) {
	next := state{choices.Explicit(r.configured()), choices.Disabled, make(map[string]*scope), make(map[*Port]*openPort), make(map[string]error)}
	enabled := plugins.WithDependencies(next.explicit)
	for _, p := range plugins.Optional() {
		if !slices.Contains(enabled, p.Name) {
			continue
		}
		switch err := r.preparePlugin(p, choices, next); {
		case err == nil:
		case slices.Contains(plugins.WithDependencies(required), p.Name):
			r.discard(next)
			return state{}, fmt.Errorf("cannot start %s: %w", p.Name, err)
		default:
			next.failures[p.Name] = err
		}
	}
	return next, nil
}

// preparePlugin adds a plugin and all of its ports to next. On error, it adds nothing.
func (r *Runner) preparePlugin(p plugins.Plugin, choices plugins.Choices, next state) error {
	if err := r.cfg.Invalid[p.Name]; err != nil {
		return err
	}
	for _, needed := range p.Needs {
		if next.plugins[needed] == nil {
			return fmt.Errorf("it needs %s, which could not start", needed)
		}
	}
	ports := make(map[*Port]*openPort)
	for i := range r.cfg.Ports {
		port := &r.cfg.Ports[i]
		if port.Plugin != p.Name || !port.Wanted(plugins.Without(r.cfg.Named, choices.Disabled), choices.Enabled) {
			continue
		}
		open, err := r.open(port)
		if err != nil {
			r.discard(state{ports: ports})
			return err
		}
		ports[port] = open
	}
	maps.Copy(next.ports, ports)
	next.plugins[p.Name] = r.state.plugins[p.Name]
	if next.plugins[p.Name] == nil {
		next.plugins[p.Name] = newScope()
	}
	return nil
}

// discard undoes prepare by closing the ports that are open in next but not in the current state.
func (r *Runner) discard(next state) {
	for port, open := range next.ports {
		if r.state.ports[port] == nil {
			open.stop()
		}
	}
}

// commit makes next the current state. It stops the removed plugins and ports, and serves the added ones.
func (r *Runner) commit(next state, serving bool) {
	r.mu.Lock()
	old, wasServing := r.state, r.serving
	r.state, r.serving = next, serving
	r.mu.Unlock()

	var stopped []*scope
	for port, open := range old.ports {
		if next.ports[port] == nil {
			open.stop()
			stopped = append(stopped, open.scope)
		}
	}
	for name, s := range old.plugins {
		if next.plugins[name] == nil {
			s.cancel()
			stopped = append(stopped, s)
			if serving {
				r.cfg.Logger.Info("plugin stopped", "plugin", name)
			}
		}
	}
	for _, s := range stopped {
		s.active.Wait()
	}
	if !serving {
		return
	}
	for _, text := range (plugins.Status{Explicit: next.explicit, Disabled: next.disabled}).Warnings() {
		r.cfg.Logger.Warn("plugin choice has no effect", "reason", text)
	}
	if r.cfg.Changed != nil {
		defer r.cfg.Changed(slices.Sorted(maps.Keys(next.plugins)))
	}
	for _, name := range slices.Sorted(maps.Keys(next.plugins)) {
		if !wasServing || old.plugins[name] == nil {
			r.cfg.Logger.Info("plugin started", "plugin", name, "enabled_by", r.reason(name))
			r.mount(name, next.plugins[name])
		}
	}
	for i := range r.cfg.Ports {
		if port := &r.cfg.Ports[i]; next.ports[port] != nil && (!wasServing || old.ports[port] == nil) {
			r.serve(port, next.ports[port])
		}
	}
}

// watch runs serve for the lifetime of s. If serve returns early, the node stops.
func (r *Runner) watch(s *scope, name string, serve func() error) {
	s.active.Go(func() {
		if err := serve(); s.ctx.Err() == nil {
			wait.TrySend(r.failed, errors.Join(fmt.Errorf("%s listener stopped unexpectedly", name), err)) // dropped if the node is already stopping
		}
	})
}

// reason says why a plugin is enabled.
func (r *Runner) reason(name string) string {
	switch {
	case slices.Contains(r.choices.Enabled, name):
		return "rabbitmq-plugins"
	case slices.Contains(r.state.explicit, name):
		return r.cfg.Configured[name]
	}
	return "a plugin that depends on it"
}
