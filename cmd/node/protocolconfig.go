package node

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt"
	"github.com/warrenmq/warren/broker/protocol/stomp"
	"github.com/warrenmq/warren/broker/protocol/stream"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/cmd/plugins/runner"
)

// Protocols configures the optional protocols. The zero value leaves them all disabled until rabbitmq-plugins enables them.
type Protocols struct {
	// Plugins lists the plugins to enable on their default ports. A protocol that is not listed is still enabled if it has a listener
	// address, but it then listens only on that address.
	Plugins []string
	// Dormant lists the listeners, by flag name, whose addresses do not enable their plugin. They open once it is enabled by name.
	Dormant []string

	STOMP, MQTT       Listeners
	WebSTOMP, WebMQTT WebListeners
	STOMPSettings     stomp.Config     // zero: stomp.DefaultConfig
	MQTTSettings      mqtt.Config      // zero: mqtt.DefaultConfig
	MQTTLimits        mqttstate.Limits // limits the replicated state; must be the same on all nodes

	Stream StreamProtocol

	// WebAMQP holds the optional ports of AMQP over WebSocket, which is also served on the management port.
	WebAMQP WebListeners
	// WebAMQPDefaultPort makes the plugin open port 15678 if it has no address. It is off by default, because nodes that share a machine
	// can enable the plugin without setting a port.
	WebAMQPDefaultPort bool

	// Origins lists the web origins allowed to open a WebSocket. A protocol's own list takes precedence.
	Origins []string
	// NoManagementWebSockets removes the /ws paths from the management port.
	NoManagementWebSockets bool

	// Invalid holds the parse errors in the settings, by plugin. A plugin with errors does not start.
	Invalid map[string]error
}

// Listeners are the ports of a protocol. Addresses are comma separated.
type Listeners struct {
	Listen    string // address, or Nowhere to disable; if "", an explicitly enabled plugin uses its default port
	TLSListen string // "": none
	Sockets   Sockets
	Proxy     bool // require the PROXY protocol from Auth.Proxy.Sources
}

// WebListeners are the WebSocket ports of a protocol. The WebSocket options also apply on the management port.
type WebListeners struct {
	Listeners
	TLSBacklog int
	TLS        tlsfiles.Files // defaults to the AMQP listener's certificate
	Path       string         // default: "/ws"
	HSTS       string         // the Strict-Transport-Security header

	Origins       []string
	Binary        bool          // send STOMP frames as binary WebSocket messages instead of text
	IdleTimeout   time.Duration // 0: none
	MaxFrameBytes int64         // if 0, only the protocol's own limits apply
}

// transport describes one way to reach an optional protocol, such as MQTT over WebSocket.
type transport struct {
	plugin      string
	protocol    string // the plugin that provides the front end
	flag        string // prefix of the flag names
	title       string
	defaultPort string // "": none
	*Listeners
	web *WebListeners // nil for listeners without WebSocket
}

func (p *Protocols) transports() []transport {
	webAMQPPort := ""
	if p.WebAMQPDefaultPort {
		webAMQPPort = ":15678"
	}
	return []transport{
		{plugins.STOMP, plugins.STOMP, "stomp", "STOMP", ":61613", &p.STOMP, nil},
		{plugins.MQTT, plugins.MQTT, "mqtt", "MQTT", ":1883", &p.MQTT, nil},
		{plugins.WebSTOMP, plugins.STOMP, "web-stomp", "Web STOMP", ":15674", &p.WebSTOMP.Listeners, &p.WebSTOMP},
		{plugins.WebMQTT, plugins.MQTT, "web-mqtt", "Web MQTT", ":15675", &p.WebMQTT.Listeners, &p.WebMQTT},
		{plugins.WebAMQP, plugins.WebAMQP, "web-amqp", "Web AMQP", webAMQPPort, &p.WebAMQP.Listeners, &p.WebAMQP},
		{plugins.Stream, plugins.Stream, "stream", "stream", ":5552", &p.Stream.Listeners, nil},
	}
}

// enablingFlags maps each configured plugin to the setting that enables it. Settings are identified by flag name.
func (p *Protocols) enablingFlags() map[string]string {
	flags := make(map[string]string)
	for _, name := range p.Plugins {
		flags[name] = "enabled-plugins"
	}
	for _, t := range p.transports() {
		switch {
		case t.Listen != "" && t.Listen != Nowhere && !slices.Contains(p.Dormant, t.flag+"-listen"):
			flags[t.plugin] = t.flag + "-listen"
		case t.TLSListen != "" && !slices.Contains(p.Dormant, t.flag+"-tls-listen"):
			flags[t.plugin] = t.flag + "-tls-listen"
		}
	}
	return flags
}

// Configured returns the plugins enabled in the configuration, excluding their dependencies.
func (p *Protocols) Configured() []string { return slices.Sorted(maps.Keys(p.enablingFlags())) }

// UsesTLS reports whether a protocol has a TLS listener.
func (p *Protocols) UsesTLS() bool {
	return slices.ContainsFunc(p.transports(), func(t transport) bool { return t.TLSListen != "" })
}

func (p Protocols) withDefaults() Protocols {
	p.STOMPSettings = cmp.Or(p.STOMPSettings, stomp.DefaultConfig())
	p.MQTTSettings = cmp.Or(p.MQTTSettings, mqtt.DefaultConfig())
	p.Stream.Settings = cmp.Or(p.Stream.Settings, stream.DefaultConfig())
	return p
}

// requiredPlugins returns the plugins whose failure keeps the node from starting: those enabled by a flag or a WARREN_* variable. Plugins
// enabled in a file are not required. Earlier releases ignored plugin settings in files, so an old mistake there must not stop a node after
// an upgrade. They also started with the stream plugins in any list of plugins, so only a listener flag makes the stream protocol required.
func (c *Config) requiredPlugins() (names []string) {
	for name, flag := range c.Protocols.enablingFlags() {
		onlyListed := flag == "enabled-plugins" && (name == plugins.Stream || name == plugins.StreamManagement)
		if c.origin(flag).Place == "" && !onlyListed {
			names = append(names, name)
		}
	}
	return plugins.WithDependencies(names)
}

// protocolPort pairs a port with its configuration flag.
type protocolPort struct {
	runner.Port
	flag string
	of   transport
}

// protocolPorts returns the ports that the optional protocols can open.
func (c *Config) protocolPorts() (ports []protocolPort) {
	for _, t := range c.Protocols.transports() {
		plain := runner.Port{
			Plugin: t.plugin, Protocol: t.flag, Title: t.title + " TCP", Addresses: cmp.Or(t.Listen, t.defaultPort),
			Sockets: listener.SocketOptions(t.Sockets), Proxy: listener.ProxyProtocol{On: t.Proxy, Sources: c.Auth.Proxy.Sources},
		}
		secure := plain
		secure.Protocol, secure.Title, secure.Addresses, secure.TLS = t.flag+"/ssl", t.title+" TLS", t.TLSListen, new(c.TLS)
		// Disable session tickets for STOMP: stomp.py shares a TLS socket between threads, and can lose CONNECT when a ticket arrives.
		secure.TLS.NoSessionTickets = t.flag == "stomp"
		if t.web != nil {
			plain.Protocol, secure.Protocol = "http/"+t.flag, "https/"+t.flag
			secure.TLS, secure.Sockets.Backlog = new(filesOver(t.web.TLS, c.TLS)), t.web.TLSBacklog
		}
		switch {
		case t.Listen == "" && t.TLSListen == "":
			plain.When = runner.IfNamed
		case t.Listen == "":
			plain.When = runner.IfNamedInConfiguration
		}
		if plain.Addresses != "" && plain.Addresses != Nowhere {
			ports = append(ports, protocolPort{plain, t.flag + "-listen", t})
		}
		if t.TLSListen != "" {
			ports = append(ports, protocolPort{secure, t.flag + "-tls-listen", t})
		}
	}
	for i := range ports {
		if slices.Contains(c.Protocols.Dormant, ports[i].flag) { // its plugin may be running for another listener
			ports[i].When = runner.IfNamed
		}
	}
	return ports
}

// markClashes marks a port as invalid if its address is not local or is already used by an earlier listener.
func (c *Config) markClashes(ports []protocolPort) {
	taken, _ := c.addListeners(nil, c.coreListeners()...) // Check reports these errors
	for i := range ports {
		port := &ports[i]
		more, err := c.addListeners(taken, listenerSetting{port.flag, port.Addresses})
		port.Invalid = err
		if port.Wanted(c.Protocols.Plugins, nil) {
			taken = more
		}
	}
}

// webSocketOptions returns the options of a protocol over WebSocket. For "", it returns the options that all protocols share.
func (p *Protocols) webSocketOptions(protocol string) listener.WebSocketOptions {
	var o listener.WebSocketOptions
	web, key := &WebListeners{}, ""
	switch protocol {
	case plugins.STOMP:
		web, key = &p.WebSTOMP, "web_stomp.allow_origins"
		o = listener.WebSocketOptions{
			Subprotocols: []string{"v12.stomp", "v11.stomp", "v10.stomp"}, TextFrames: !web.Binary, HTTPAuth: p.STOMPSettings.UseHTTPAuth,
		}
	case plugins.MQTT:
		web, key = &p.WebMQTT, "web_mqtt.allow_origins"
		o = listener.WebSocketOptions{Subprotocols: []string{"mqtt", "mqttv3.1"}, RequireSubprotocol: true, RejectText: true}
	case plugins.WebAMQP:
		web, key = &p.WebAMQP, "web_amqp.allow_origins"
		o = listener.WebSocketOptions{Subprotocols: []string{"amqp"}, RejectText: true}
	}
	o.Path, o.IdleTimeout, o.MaxFrameSize, o.Origins, o.OriginsSetting = web.Path, web.IdleTimeout, web.MaxFrameBytes, web.Origins, key
	if len(web.Origins) == 0 {
		o.Origins, o.OriginsSetting = p.Origins, "websocket.allow_origins"
	}
	if web.HSTS != "" {
		o.Header = http.Header{"Strict-Transport-Security": {web.HSTS}}
	}
	return o
}

// invalidPlugins returns the configuration errors of each plugin, excluding port errors.
func (p *Protocols) invalidPlugins() map[string]error {
	invalid := map[string]error{
		plugins.STOMP: p.STOMPSettings.Validate(), plugins.WebSTOMP: p.webSocketOptions(plugins.STOMP).Validate(),
		plugins.MQTT: p.MQTTSettings.Validate(), plugins.WebMQTT: p.webSocketOptions(plugins.MQTT).Validate(),
		plugins.WebAMQP: p.webSocketOptions(plugins.WebAMQP).Validate(), plugins.Stream: p.Stream.validate(),
	}
	for plugin, err := range p.Invalid {
		invalid[plugin] = errors.Join(err, invalid[plugin])
	}
	return invalid
}

// checkRequiredPlugins reports the plugin errors that prevent the node from starting.
func (c *Config) checkRequiredPlugins() error {
	return cmp.Or(c.Protocols.webSocketOptions("").Validate(), c.pluginErrors(c.requiredPlugins()))
}

// pluginErrors returns the errors that would prevent the named plugins from starting. It does not check whether their ports are in use.
func (c *Config) pluginErrors(names []string) error {
	problems, ports := c.Protocols.invalidPlugins(), c.protocolPorts()
	c.markClashes(ports)
	for _, port := range ports {
		if !port.Wanted(c.Protocols.Plugins, nil) {
			continue
		}
		problems[port.Plugin] = errors.Join(problems[port.Plugin], port.Invalid)
		if port.TLS == nil {
			continue
		}
		port.TLS.Logger = slog.New(slog.DiscardHandler) // CertificateWarnings reports what would be logged
		if _, err := port.TLS.Config(); err != nil {
			problems[port.Plugin] = errors.Join(problems[port.Plugin], c.invalid(port.flag, "cannot set up TLS: %w", err))
		}
	}
	var errs []error
	for _, name := range names {
		if problems[name] != nil {
			errs = append(errs, fmt.Errorf("%s cannot start: %w", name, problems[name]))
		}
	}
	return errors.Join(errs...)
}

// CheckPlugins reports the plugin errors that do not keep the node from starting, and that Check therefore omits. The first result covers
// plugins enabled in a configuration file, and the second covers disabled plugins.
func (c Config) CheckPlugins() (enabled, disabled error) {
	c = c.withDefaults()
	on := plugins.WithDependencies(c.Protocols.Configured())
	return c.pluginErrors(plugins.Without(on, c.requiredPlugins())), c.pluginErrors(plugins.Without(plugins.Names(), on))
}
