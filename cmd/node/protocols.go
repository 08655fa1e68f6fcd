package node

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/inprocess"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/stomp"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/cmd/plugins/runner"
)

// frontEnds connects the optional plugins to the protocol servers. It is filled in before the first client is accepted.
type frontEnds struct {
	server   *listener.Server
	handlers map[string]listener.Handler // by plugin

	inProcess *inprocess.Listener // for URIs without a host
}

// openPlugins binds the ports of the enabled protocols. It runs after the node's other ports are bound, which have priority.
func (n *Node) openPlugins() (err error) {
	c, p := &n.cfg, &n.cfg.Protocols
	cfg := runner.Config{
		Dir: c.DataDir, Named: p.Plugins, Configured: make(map[string]string), Required: c.requiredPlugins(), Invalid: p.invalidPlugins(),
		Changed: n.pluginsChanged, Listen: c.World.Listen, Logger: n.logger,
	}
	for name, flag := range p.enablingFlags() {
		cfg.Configured[name] = c.origin(flag).String()
	}
	ports := c.protocolPorts()
	if c.World.Gossip == nil { // the addresses of a simulated network cannot be resolved
		c.markClashes(ports)
	}
	for _, port := range ports {
		port.Serve = func(ctx context.Context, e listener.Endpoint) error { return n.servePort(ctx, port.of, e) }
		cfg.Ports = append(cfg.Ports, port.Port)
	}
	if !p.NoManagementWebSockets && n.managed.Enabled() {
		for _, m := range []struct{ plugin, path, options string }{
			{plugins.STOMP, "/ws/stomp", plugins.WebSTOMP}, {plugins.MQTT, "/ws/mqtt", plugins.WebMQTT}, {plugins.WebAMQP, "/ws/amqp", plugins.WebAMQP},
		} {
			cfg.Mounts = append(cfg.Mounts, runner.Mount{Plugin: m.plugin, Path: m.path, New: func() (*listener.WebSocket, error) {
				ws, err := n.newWebSocket(m.plugin)
				return ws, errors.Join(p.Invalid[m.options], err) // an unreadable setting may be a restriction
			}})
		}
	} else {
		cfg.Invalid[plugins.WebAMQP] = errors.New("it needs the management port; configure that listener, and leave websocket.on_management_port on")
	}
	if n.plugins, err = runner.Open(cfg); err == nil {
		n.closers = append(n.closers, n.plugins)
	}
	return err
}

// startPlugins creates the servers of all optional protocols, because a command can enable one at any time, and serves
// those that are enabled.
func (n *Node) startPlugins(p *parts, broker *core.Broker, sockets *listener.Server, amqp listener.Handler) error {
	stompConfig := validOr(n.cfg.Protocols.STOMPSettings, stomp.DefaultConfig())
	stompConfig.ServerInfo = n.cfg.Product + "/" + n.cfg.ProductVersion
	stompServer, err := stomp.New(broker, stompConfig)
	if err != nil {
		return err
	}
	serveMQTT, err := n.startMQTT(p, broker)
	if err != nil {
		return err
	}
	n.frontEnds.server = sockets
	n.frontEnds.handlers = map[string]listener.Handler{plugins.WebAMQP: amqp, plugins.STOMP: stompServer.Serve, plugins.MQTT: serveMQTT}
	if err := n.plugins.Start(); err != nil {
		return err
	}
	p.start("optional protocols", n.plugins.Run)
	return nil
}

// validOr replaces invalid settings. The plugin that has them never starts, but the node must.
func validOr[T interface{ Validate() error }](settings, defaults T) T {
	if settings.Validate() != nil {
		return defaults
	}
	return settings
}

func (n *Node) servePort(ctx context.Context, t transport, e listener.Endpoint) error {
	if t.web == nil {
		return n.frontEnds.server.Serve(ctx, n.frontEnds.handlers[t.protocol], e)
	}
	ws, err := n.newWebSocket(t.protocol)
	if err != nil {
		return err
	}
	return ws.Serve(ctx, e)
}

func (n *Node) newWebSocket(protocol string) (*listener.WebSocket, error) {
	return n.frontEnds.server.NewWebSocket(n.frontEnds.handlers[protocol], n.cfg.Protocols.webSocketOptions(protocol))
}
