package node

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/mqtt"
	"github.com/warrenmq/warren/broker/protocol/stomp"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/cmd/plugins/runner"
)

// frontEnds connects the optional plugins to the protocol servers. Its fields are set before the node accepts clients.
type frontEnds struct {
	server   *listener.Server
	handlers map[string]listener.Handler // by plugin
	mqtt     atomic.Pointer[mqtt.Server] // atomic because other nodes can call yieldClientID during startup
}

// openPlugins binds the ports of the enabled protocols. It runs after the core ports are bound, so a port conflict fails only the plugin.
func (b *builder) openPlugins() (err error) {
	c, p := &b.cfg, &b.cfg.Protocols
	cfg := runner.Config{
		Certificates: &b.certificates,
		Dir:          c.DataDir, Named: p.Plugins, Configured: make(map[string]string), Required: c.requiredPlugins(), Invalid: p.invalidPlugins(),
		Listen: c.World.Listen, Logger: b.cfg.Logger,
		Changed: func(running []string) {
			b.eventExchange.PluginsChanged(running)
			b.endpoints.AnnounceStreams()
		},
	}
	for name, flag := range p.enablingFlags() {
		cfg.Configured[name] = c.origin(flag).String()
	}
	ports := c.protocolPorts()
	if c.World.Gossip == nil { // skip the port check in a simulation, whose addresses cannot be resolved
		c.markClashes(ports)
	}
	for _, port := range ports {
		port.Serve = func(ctx context.Context, e listener.Endpoint) error { return b.servePort(ctx, port.of, e) }
		cfg.Ports = append(cfg.Ports, port.Port)
	}
	if !p.NoManagementWebSockets && b.endpoints.Management.Enabled() {
		for _, m := range []struct{ plugin, path, options string }{
			{plugins.STOMP, "/ws/stomp", plugins.WebSTOMP}, {plugins.MQTT, "/ws/mqtt", plugins.WebMQTT}, {plugins.WebAMQP, "/ws/amqp", plugins.WebAMQP},
		} {
			if c.bypassesClientCerts(m.plugin) {
				c.Logger.Info("WebSocket path not served on the management port, because the protocol requires client certificates; "+
					"to serve it, set websocket.on_management_port = true", "path", m.path)
				continue
			}
			cfg.Mounts = append(cfg.Mounts, runner.Mount{Plugin: m.plugin, Path: m.path, New: func() (*listener.WebSocket, error) {
				ws, err := b.newWebSocket(m.plugin)
				return ws, errors.Join(p.Invalid[m.options], err) // fail if a WebSocket setting is invalid, because that setting may be meant to restrict access
			}})
		}
	} else if !slices.ContainsFunc(ports, func(port protocolPort) bool { return port.Plugin == plugins.WebAMQP }) {
		cfg.Invalid[plugins.WebAMQP] = errors.New("it needs the management port or a port of its own; " +
			"set web_amqp.tcp.port, or configure the management listener and leave websocket.on_management_port on")
	}
	if b.endpoints.Plugins, err = runner.Open(cfg); err == nil {
		b.closers = append(b.closers, b.endpoints.Plugins)
	}
	return err
}

// startPlugins creates a server for every optional protocol, because rabbitmq-plugins can enable any of them at
// runtime. It starts serving only the enabled protocols.
func (b *builder) startPlugins(p *parts, broker *core.Broker, sockets *listener.Server, amqp listener.Handler) error {
	stompConfig := validOr(b.cfg.Protocols.STOMPSettings, stomp.DefaultConfig())
	stompConfig.ServerInfo = b.cfg.Product + "/" + b.cfg.ProductVersion
	stompServer, err := stomp.New(broker, stompConfig)
	if err != nil {
		return err
	}
	serveMQTT, err := b.startMQTT(p, broker)
	if err != nil {
		return err
	}
	serveStream, err := b.startStreamProtocol(broker)
	if err != nil {
		return err
	}
	b.frontEnds.server = sockets
	b.frontEnds.handlers = map[string]listener.Handler{
		plugins.WebAMQP: amqp, plugins.STOMP: stompServer.Serve, plugins.MQTT: serveMQTT, plugins.Stream: serveStream,
	}
	if err := b.endpoints.Plugins.Start(); err != nil {
		return err
	}
	p.start("optional protocols", b.endpoints.Plugins.Run)
	return nil
}

// validOr returns settings if they are valid, and defaults otherwise. The node needs valid settings to construct each protocol's server,
// even for a misconfigured plugin. Such a plugin stays off, so no client sees the defaults.
func validOr[T interface{ Validate() error }](settings, defaults T) T {
	if settings.Validate() != nil {
		return defaults
	}
	return settings
}

func (b *builder) servePort(ctx context.Context, t transport, e listener.Endpoint) error {
	if t.web == nil {
		return b.frontEnds.server.Serve(ctx, b.frontEnds.handlers[t.protocol], e)
	}
	ws, err := b.newWebSocket(t.protocol)
	if err != nil {
		return err
	}
	return ws.Serve(ctx, e)
}

func (b *builder) newWebSocket(protocol string) (*listener.WebSocket, error) {
	return b.frontEnds.server.NewWebSocket(b.frontEnds.handlers[protocol], b.cfg.Protocols.webSocketOptions(protocol))
}
