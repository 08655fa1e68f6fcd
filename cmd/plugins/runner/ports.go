package runner

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/internal/certs"
)

// Port is a listener of a plugin.
type Port struct {
	Plugin    string
	Protocol  string // RabbitMQ's name for the listener, such as mqtt/ssl
	Title     string // name used in log messages, such as "MQTT TLS"
	Addresses string // comma separated
	When      When
	Invalid   error           // non-nil if the addresses are permanently unusable
	TLS       *tlsfiles.Files // nil: plain TCP
	Sockets   listener.SocketOptions
	Proxy     listener.ProxyProtocol
	// Serve serves the endpoint until ctx ends. It returns once all of the endpoint's connections are closed.
	Serve func(ctx context.Context, e listener.Endpoint) error
}

// When is the condition under which a running plugin opens a port. If a plugin is enabled only through a listener setting, it does not open
// its default ports.
type When int

// The conditions.
const (
	// Always opens the port unconditionally. It is used for explicitly configured addresses.
	Always When = iota
	// IfNamed opens a default port if the plugin, or one that needs it, is named in enabled_plugins or in `rabbitmq-plugins enable`.
	IfNamed
	// IfNamedInConfiguration is like IfNamed, but considers only enabled_plugins. It applies to the default plaintext port of a plugin with
	// a TLS listener, so that disabling and re-enabling a TLS-only plugin with rabbitmq-plugins does not open a plaintext port.
	IfNamedInConfiguration
)

// Wanted reports whether to open the port, given the plugins named in enabled_plugins and in enable commands.
func (p *Port) Wanted(byConfiguration, byCommand []string) bool {
	names := func(list []string) bool { return slices.Contains(plugins.WithDependencies(list), p.Plugin) }
	return p.When == Always || names(byConfiguration) || (p.When == IfNamed && names(byCommand))
}

type openPort struct {
	*scope
	sockets  *listener.Suspendable
	endpoint listener.Endpoint
	unlist   func() // removes its certificates from the inventory
}

// open binds a port, unless it is open already.
func (r *Runner) open(p *Port) (open *openPort, err error) {
	if open = r.state.ports[p]; open != nil {
		return open, nil
	}
	if p.Invalid != nil {
		return nil, p.Invalid
	}
	open = &openPort{endpoint: listener.Endpoint{Proxy: p.Proxy}}
	var certificates certs.Holder = certs.Holders{}
	if p.TLS != nil {
		files := *p.TLS
		files.Logger = r.cfg.Logger
		open.endpoint.TLS, certificates, err = files.Open()
	}
	if err == nil {
		open.sockets, err = listener.Listen(p.Addresses, p.Sockets.Wrap(r.cfg.Listen))
	}
	if err == nil && r.suspended {
		if err = open.sockets.Suspend(); err != nil {
			open.sockets.Close()
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s listener: %w", p.Title, err)
	}
	open.scope, open.endpoint.Listener = newScope(), open.sockets
	open.unlist = r.cfg.Certificates.Add(p.Protocol, certificates)
	return open, nil
}

func (p *openPort) stop() {
	p.cancel()
	p.unlist()
	p.sockets.Close() // fails only if Serve has already closed the sockets
}

func (r *Runner) serve(p *Port, open *openPort) {
	r.watch(open.scope, p.Title, func() error { return p.Serve(open.ctx, open.endpoint) })
	for _, addr := range open.sockets.Addrs() {
		r.cfg.Logger.Info("started " + p.Title + " listener on " + addr.String()) // scripts wait for this RabbitMQ log line
	}
}

// Listening is one address of an open port.
type Listening struct {
	*Port
	Addr net.Addr
}

// Listeners returns the addresses of all open ports, including suspended ports.
func (r *Runner) Listeners() (list []Listening) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.cfg.Ports {
		if open := r.state.ports[&r.cfg.Ports[i]]; open != nil {
			for _, addr := range open.sockets.Addrs() {
				list = append(list, Listening{&r.cfg.Ports[i], addr})
			}
		}
	}
	return list
}

// Suspend refuses new clients until Resume. Existing connections stay open.
func (r *Runner) Suspend() error { return r.setSuspended(true, (*listener.Suspendable).Suspend) }

// Resume accepts clients again.
func (r *Runner) Resume() error { return r.setSuspended(false, (*listener.Suspendable).Resume) }

func (r *Runner) setSuspended(suspended bool, change func(*listener.Suspendable) error) (errs error) {
	r.changing.Lock()
	defer r.changing.Unlock()
	r.mu.Lock()
	r.suspended = suspended
	r.mu.Unlock()
	for port, open := range r.state.ports {
		if err := change(open.sockets); err != nil {
			errs = errors.Join(errs, fmt.Errorf("%s listener: %w", port.Title, err))
		}
	}
	return errs
}
