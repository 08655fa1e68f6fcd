package config

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt"
	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// keyed fills in missing flag names. It derives each name from the setting's key, with hyphens as separators.
func keyed(rows ...Setting) []Setting {
	for i := range rows {
		rows[i].Flag = cmp.Or(rows[i].Flag, flagOf(rows[i].Keys))
	}
	return rows
}

func flagOf(key string) string { return strings.NewReplacer(".", "-", "_", "-").Replace(key) }

// tcpListeners returns the listener settings of a protocol that runs directly over TCP.
func tcpListeners(name, port, tlsPort string, l *node.Listeners) []Setting {
	p, protocol := strings.ToLower(name), name
	if name == "stream" {
		protocol = "the stream protocol"
	}
	return keyed(
		Setting{Keys: p + ".listeners.tcp.$ " + p + ".listeners.tcp", Flag: p + "-listen", Value: addresses(&l.Listen, node.Nowhere), Read: items,
			Meaning: "Addresses of the " + name + " listeners without TLS, comma separated, or none. An address turns " +
				protocol + " on (default: :" + port + " if rabbitmq_" + p + " is enabled)."},
		Setting{Keys: p + ".listeners.ssl.$ " + p + ".listeners.ssl", Flag: p + "-tls-listen", Value: addresses(&l.TLSListen, ""), Read: items,
			Meaning: "Addresses of the " + name + " listeners with TLS, comma separated, such as :" + tlsPort +
				". An address turns " + protocol + " on. The listeners use the ssl_options settings (default: none)."},
		proxyProtocol(p, name, l),
		Setting{Keys: p + ".tcp_listen_options.backlog", Flag: p + "-tcp-backlog", Default: "0", Value: number(&l.Sockets.Backlog, 0),
			Meaning: "Maximum number of " + name + " connections waiting to be accepted. 0 uses the kernel's maximum."},
		Setting{Keys: p + ".tcp_listen_options.sndbuf", Flag: p + "-tcp-sndbuf", Default: "0", Value: size(&l.Sockets.SendBuffer),
			Meaning: "Size of the TCP send buffer of each " + name + " connection. 0 lets the kernel adjust the size."},
		Setting{Keys: p + ".tcp_listen_options.recbuf", Flag: p + "-tcp-recbuf", Default: "0", Value: size(&l.Sockets.ReceiveBuffer),
			Meaning: "Size of the TCP receive buffer of each " + name + " connection. 0 lets the kernel adjust the size."},
	)
}

func proxyProtocol(prefix, name string, l *node.Listeners) Setting {
	return Setting{Keys: prefix + ".proxy_protocol", Default: "false", Value: boolean(&l.Proxy),
		Meaning: "Require a PROXY protocol header on the " + name + " listeners. proxy_sources also applies."}
}

func maxConnections(prefix, name string, to *int) Setting {
	return Setting{Keys: prefix + ".max_connections", Default: infinity, Value: number(to, 0),
		Meaning: "Maximum number of " + name + " connections to this node. They also count toward max_connections."}
}

func (s *Settings) stomp() []Setting {
	c := &s.Node.Protocols.STOMPSettings
	return append(tcpListeners("STOMP", "61613", "61614", &s.Node.Protocols.STOMP), keyed(
		maxConnections("stomp", "STOMP", &c.MaxConnections),
		Setting{Keys: "stomp.default_user", Default: "guest", Value: text(&c.DefaultUser),
			Meaning: "User of STOMP clients that send no login header. With an empty value, such clients are refused."},
		Setting{Keys: "stomp.default_pass", Default: "guest", Secret: true, Value: text(&c.DefaultPass), Meaning: "Password of stomp.default_user."},
		Setting{Keys: "stomp.ssl_cert_login", Default: "false", Value: boolean(&c.SSLCertLogin),
			Meaning: "Log in STOMP clients that send no login header as the user that their certificate names (see ssl_cert_login_from)."},
		Setting{Keys: "stomp.implicit_connect", Default: "false", Value: boolean(&c.ImplicitConnect),
			Meaning: "Let STOMP clients omit the CONNECT frame. They are logged in like clients that send no login header. This does not apply to WebSocket."},
		Setting{Keys: "stomp.login_timeout", Default: "10s", Value: duration(&c.LoginTimeout, time.Millisecond),
			Meaning: "Time limit for a STOMP client to log in. A number without a unit is in milliseconds."},
		Setting{Keys: "stomp.default_vhost", Default: "/", Value: text(&c.DefaultVHost), Meaning: "Virtual host of STOMP clients that send no host header."},
		Setting{Keys: "stomp.default_topic_exchange", Default: "amq.topic", Value: text(&c.DefaultTopicExchange), Meaning: "Exchange of /topic destinations."},
		Setting{Keys: "stomp.default_nack_requeue", Default: "true", Value: boolean(&c.DefaultNackRequeue),
			Meaning: "Requeue the message if a NACK frame has no requeue header."},
		Setting{Keys: "stomp.hide_server_info", Default: "false", Value: boolean(&c.HideServerInfo), Meaning: "Omit the server header from the CONNECTED frame."},
		Setting{Keys: "stomp.max_frame_size", Default: "4MiB", Value: size(&c.MaxFrameSize), Meaning: "Maximum size of a STOMP frame, including its headers."},
		Setting{Keys: "stomp.max_frame_size_unauthenticated", Default: "64KiB", Value: size(&c.MaxFrameSizeUnauthenticated),
			Meaning: "Maximum size of a STOMP frame before the client has logged in."},
	)...)
}

func (s *Settings) mqtt() []Setting {
	c, limits := &s.Node.Protocols.MQTTSettings, &s.Node.Protocols.MQTTLimits
	clientIDField := certField(&s.clientID.From, choice[auth.CertField]{word: ""})
	clientIDField.kind = "name"
	return append(tcpListeners("MQTT", "1883", "8883", &s.Node.Protocols.MQTT), keyed(
		maxConnections("mqtt", "MQTT", &c.MaxConnections),
		Setting{Keys: "mqtt.allow_anonymous", Default: "true", Value: boolean(&c.AllowAnonymous),
			Meaning: "Let MQTT clients connect without credentials, as mqtt.default_user."},
		Setting{Keys: "mqtt.default_user", Default: "guest", Value: text(&c.DefaultUser),
			Meaning: "User of MQTT clients that send no credentials. If only anonymous_login_user is set, that setting applies instead."},
		Setting{Keys: "mqtt.default_pass", Default: "guest", Secret: true, Value: text(&c.DefaultPass), Meaning: "Password of mqtt.default_user."},
		Setting{Keys: "mqtt.ssl_cert_login", Default: "false", Value: boolean(&c.CertLogin),
			Meaning: "Log in MQTT clients that send no credentials as the user that their certificate names (see ssl_cert_login_from)."},
		Setting{Keys: "mqtt.ssl_cert_client_id_from", Value: clientIDField,
			Meaning: "Field of the client certificate that the MQTT client ID must equal: " +
				"distinguished_name, common_name or subject_alternative_name (default: no check)."},
		Setting{Keys: "mqtt.ssl_cert_login_san_type", Default: "dns", Value: sanType(&s.clientID.SANType),
			Meaning: "Type of the subject alternative name, if mqtt.ssl_cert_client_id_from is subject_alternative_name."},
		Setting{Keys: "mqtt.ssl_cert_login_san_index", Default: "0", Value: number(&s.clientID.SANIndex, 0),
			Meaning: "Which subject alternative name the MQTT client ID must equal if the certificate has several of the selected type. The first is 0."},
		Setting{Keys: "mqtt.login_timeout", Default: "10s", Value: duration(&c.LoginTimeout, time.Millisecond),
			Meaning: "Time limit for an MQTT client to log in. A number without a unit is in milliseconds."},
		Setting{Keys: "mqtt.disconnect_on_unauthorized", Default: "true", Value: boolean(&c.DisconnectOnUnauthorized),
			Meaning: "Close an MQTT connection when a publish or a subscription is denied."},
		Setting{Keys: "mqtt.vhost", Default: "/", Value: text(&c.VHost), Meaning: "Virtual host of MQTT clients that do not select one."},
		Setting{Keys: "mqtt.exchange", Default: "amq.topic", Value: text(&c.Exchange), Meaning: "Topic exchange that carries all MQTT messages."},
		Setting{Keys: "mqtt.prefetch", Default: "10", Value: number(&c.Prefetch, 0),
			Meaning: "Maximum number of unacknowledged QoS 1 and QoS 2 messages sent to one client."},
		Setting{Keys: "mqtt.mailbox_soft_limit", Default: "200", Value: number(&c.MailboxSoftLimit, 0),
			Meaning: "Number of QoS 0 messages that can wait for a slow MQTT client before further ones are dropped. 0 means no limit on the number."},
		Setting{Keys: "mqtt.max_session_expiry_interval_seconds", Flag: "mqtt-max-session-expiry",
			Default: "86400", Value: number(&c.MaxSessionExpiry, mqtt.NeverExpires),
			Meaning: "Maximum number of seconds that an MQTT session is kept after its client disconnects, or infinity."},
		Setting{Keys: "mqtt.durable_queue_type", Default: "classic", Value: oneOf(&c.QuorumQueues, choice[bool]{"classic", false}, choice[bool]{"quorum", true}),
			Meaning: "Type of the queues of persistent MQTT sessions. Both types are replicated."},
		Setting{Keys: "mqtt.max_packet_size_authenticated", Flag: "mqtt-max-packet-size", Default: "16MiB", Value: size(&c.MaxPacketSize),
			Meaning: "Maximum size of an MQTT packet. max_message_size applies if it is lower."},
		Setting{Keys: "mqtt.max_packet_size_unauthenticated", Default: "64KiB",
			Value: size(&c.MaxPacketSizeUnauthenticated), Meaning: "Maximum size of an MQTT CONNECT packet."},
		Setting{Keys: "mqtt.topic_alias_maximum", Default: "16", Value: number(&c.TopicAliasMaximum, 0),
			Meaning: "Maximum number of MQTT 5 topic aliases per connection, in each direction."},
		Setting{Keys: "mqtt.sparkplug", Default: "false", Value: boolean(&c.Sparkplug),
			Meaning: "Replace the dot of a Sparkplug topic prefix such as spBv1.0 with three underscores in routing keys."},
		Setting{Keys: "mqtt.retained_message_store.max_messages", Flag: "mqtt-retained-max-messages",
			Default: "100000", Value: number(&limits.RetainedMessages, math.MaxInt64),
			Meaning: "Maximum number of retained messages in the cluster. 0 selects the default. Use the same value on all nodes."},
		Setting{Keys: "mqtt.retained_message_store.max_size_bytes", Flag: "mqtt-retained-max-size",
			Default: "64MiB", Value: sizeOrInfinity(&limits.RetainedBytes, math.MaxInt64),
			Meaning: "Maximum total size of the retained messages in the cluster, up to 1 GiB. " +
				"0 selects the default. Use the same value on all nodes."},
	)...)
}

// webSocket returns the WebSocket settings that are common to all protocols.
func (s *Settings) webSocket() []Setting {
	p := &s.Node.Protocols
	return []Setting{
		{Keys: "websocket.allow_origins.$ websocket.allow_origins", Flag: "websocket-origins", Value: origins(&p.Origins), Read: items,
			Meaning: "Origins of the web pages that can open a WebSocket, comma separated, such as https://app.example.org. " +
				"Use http://host:* for any port, and * to allow all. " +
				"The management port also allows its own origin and localhost. " +
				"The Web STOMP, Web MQTT and Web AMQP ports allow all origins if there is no list, as in RabbitMQ. Clients that are not browsers are not affected."},
		{Keys: "websocket.on_management_port", Flag: "websocket-on-management-port", Default: "true", Value: negated(&p.NoManagementWebSockets),
			Meaning: "Serve /ws/stomp, /ws/mqtt and /ws/amqp on the management port, each while its protocol is on. " +
				"Unless you set this to true, a protocol whose own ports all require client certificates is not served there."},
	}
}

func (s *Settings) webSTOMP() []Setting {
	p := &s.Node.Protocols
	return append(webListeners(webProtocol{name: "STOMP", port: "15674", tlsPort: "15673", tlsKey: "ssl", oldKeys: " web_stomp.port"}, &p.WebSTOMP), keyed(
		maxConnections("web_stomp", "STOMP over WebSocket", &p.STOMPSettings.MaxWebConnections),
		Setting{Keys: "web_stomp.ws_frame", Flag: "web-stomp-frame", Default: "text",
			Value:   oneOf(&p.WebSTOMP.Binary, choice[bool]{"text", false}, choice[bool]{"binary", true}),
			Meaning: "Type of the WebSocket messages sent to STOMP clients."},
		Setting{Keys: "web_stomp.use_http_auth", Default: "false", Value: boolean(&p.STOMPSettings.UseHTTPAuth),
			Meaning: "Log in STOMP clients with the HTTP Basic credentials of the WebSocket request, " +
				"or as stomp.default_user if it has none, instead of with the CONNECT frame."},
	)...)
}

func (s *Settings) webMQTT() []Setting {
	p := &s.Node.Protocols
	return append(webListeners(webProtocol{name: "MQTT", port: "15675", tlsPort: "15676", tlsKey: "ssl"}, &p.WebMQTT),
		keyed(maxConnections("web_mqtt", "MQTT over WebSocket", &p.MQTTSettings.MaxWebConnections))...)
}

// webAMQP has the keys that RabbitMQ's cluster operator writes.
func (s *Settings) webAMQP() []Setting {
	const ifUnset = " and the node has Kubernetes peer discovery and no Web AMQP listener with TLS"
	return webListeners(webProtocol{name: "AMQP", port: "15678", tlsPort: "15677", tlsKey: "tls", portCondition: ifUnset}, &s.Node.Protocols.WebAMQP)
}

// webProtocol describes the settings of one protocol over WebSocket.
type webProtocol struct {
	name, port, tlsPort string
	tlsKey              string // the second word of the TLS listener's keys
	oldKeys             string // legacy keys for the port
	portCondition       string // for the description: what else the default port depends on
}

// webListeners returns a protocol's WebSocket listener settings.
func webListeners(of webProtocol, w *node.WebListeners) []Setting {
	protocol, port, tlsPort := of.name, of.port, of.tlsPort
	p, name := "web_"+strings.ToLower(protocol), "Web "+protocol
	flag := flagOf(p)
	address := func(kind string) string {
		return p + "." + kind + ".port " + p + "." + kind + ".ip " + p + "." + kind + ".listener"
	}
	return slices.Concat(keyed(
		Setting{Keys: address("tcp") + of.oldKeys, Flag: flag + "-listen", Value: addresses(&w.Listen, node.Nowhere), Read: listenerAddress(port),
			Meaning: "Addresses of the " + name + " listeners without TLS, comma separated, or none. An address turns " +
				name + " on (default: :" + port + " if rabbitmq_" + p + " is enabled" + of.portCondition + ")."},
		Setting{Keys: address(of.tlsKey), Flag: flag + "-tls-listen", Value: addresses(&w.TLSListen, ""), Read: listenerAddress(tlsPort),
			Meaning: "Addresses of the " + name + " listeners with TLS, comma separated, such as :" + tlsPort + ". An address turns " + name + " on (default: none)."},
		Setting{Keys: p + ".ws_path", Flag: flag + "-path", Default: "/ws", Value: text(&w.Path), Meaning: "URL path on the " + name + " listeners."},
		proxyProtocol(p, name, &w.Listeners),
		Setting{Keys: p + ".tcp.backlog", Default: "0", Value: number(&w.Sockets.Backlog, 0),
			Meaning: "Maximum number of " + name + " connections without TLS waiting to be accepted. 0 uses the kernel's maximum."},
		Setting{Keys: p + "." + of.tlsKey + ".backlog", Flag: flag + "-tls-backlog", Default: "0", Value: number(&w.TLSBacklog, 0),
			Meaning: "Maximum number of " + name + " connections with TLS waiting to be accepted. 0 uses the kernel's maximum."},
		Setting{Keys: p + ".hsts.policy", Flag: flag + "-hsts", Value: text(&w.HSTS),
			Meaning: "Value of the Strict-Transport-Security response header on the " + name + " listeners."},
	), overHTTPS(flag+"-tls", name+" TLS listener", &w.TLS, p+"."+of.tlsKey), keyed(
		Setting{Keys: p + ".allow_origins.$ " + p + ".allow_origins", Flag: flag + "-origins", Value: origins(&w.Origins), Read: items,
			Meaning: "Origins of the web pages that can use " + protocol + " over WebSocket, comma separated (default: websocket.allow_origins)."},
		Setting{Keys: p + ".ws_opts.idle_timeout", Flag: flag + "-idle-timeout", Default: "0", Value: duration(&w.IdleTimeout, time.Millisecond),
			Meaning: "How long a WebSocket client of " + protocol +
				" can be silent before it is disconnected. A number without a unit is in milliseconds. 0 means no limit."},
		Setting{Keys: p + ".ws_opts.max_frame_size", Flag: flag + "-max-frame-size", Default: "0", Value: sizeOrInfinity(&w.MaxFrameBytes, 0),
			Meaning: "Maximum size of a WebSocket message from a client of " + protocol + ". With 0, only the limits of " + protocol + " apply."},
	))
}

// listenerAddress builds an address from the .listener key. The .ip and .port keys override its host and port.
func listenerAddress(defaultPort string) func([]conf.Setting) string {
	return func(found []conf.Setting) string {
		i := slices.IndexFunc(found, func(s conf.Setting) bool { return last(s.Key) == "listener" })
		if i < 0 {
			return portAndIP(defaultPort)(found)
		}
		whole := found[i].Value
		colon := strings.LastIndexByte(whole, ':')
		if whole == "none" || colon < 0 {
			return whole
		}
		return portAndIP(whole[colon+1:])(append(slices.Clone(found), conf.Setting{Key: ".ip", Value: whole[:colon]}))
	}
}

// origins parses a list of web origins. As in RabbitMQ, "none" means an empty list.
func origins(to *[]string) *value[[]string] {
	return words(to).withWord("none", nil).withWord("", nil)
}

// completeProtocols fills in the protocol settings that depend on several keys.
func (s *Settings) completeProtocols() {
	// RabbitMQ's cluster operator expects the default port without setting it. With TLS, it sets every port that it wants.
	s.Node.Protocols.WebAMQPDefaultPort = s.findsPods() && s.Node.Protocols.WebAMQP.TLSListen == ""
	c := &s.Node.Protocols.MQTTSettings
	if s.row("mqtt-ssl-cert-client-id-from").Value.String() != "" {
		c.CertClientID = &s.clientID
	}
	if s.Node.Protocols.MQTTLimits.RetainedBytes > mqttstate.MaxRetainedBytes {
		s.warn("%s: the value is above the maximum, so the limit is %d MiB", s.origins()["mqtt-retained-max-size"].Prefix(), mqttstate.MaxRetainedBytes>>20)
	}
	s.completeAnonymous()
}

func (s *Settings) stream() []Setting {
	p := &s.Node.Protocols.Stream
	c := &p.Settings
	return append(tcpListeners("stream", "5552", "5551", &p.Listeners), keyed(
		Setting{Keys: "stream.advertised_host", Value: text(&p.AdvertisedHost),
			Meaning: "Host that this node advertises to stream clients. Behind a load balancer, set the balancer's name on all nodes " +
				"(default: the address that the client connected to)."},
		Setting{Keys: "stream.advertised_port", Default: "0", Value: number(&p.AdvertisedPort, 0),
			Meaning: "Port that this node advertises to stream clients. 0 uses the listener's port."},
		Setting{Keys: "stream.advertised_tls_host", Value: text(&p.AdvertisedTLSHost),
			Meaning: "Host that this node advertises to stream clients with TLS (default: stream.advertised_host, or else the server name that the client sent)."},
		Setting{Keys: "stream.advertised_tls_port", Default: "0", Value: number(&p.AdvertisedTLSPort, 0),
			Meaning: "Port that this node advertises to stream clients with TLS. 0 uses the TLS listener's port."},
		maxConnections("stream", "stream", &c.MaxConnections),
		Setting{Keys: "stream.frame_max", Default: "1MiB", Value: binarySize(&c.FrameMax),
			Meaning: "Maximum frame size proposed to stream clients. 0 proposes no limit. A Publish frame may exceed it, up to 256 MiB."},
		Setting{Keys: "stream.initial_frame_max", Default: "8192", Value: binarySize(&c.InitialFrameMax),
			Meaning: "Maximum size of a frame from a stream client before its connection is open."},
		Setting{Keys: "stream.heartbeat", Default: "60s", Value: duration(&c.Heartbeat, time.Second),
			Meaning: "Heartbeat interval proposed to stream clients. A number without a unit is in seconds. 0 proposes no heartbeats."},
		Setting{Keys: "stream.max_super_stream_partitions", Default: "1000", Value: number(&c.MaxPartitions, frame.MaxElements),
			Meaning: "Maximum number of partitions of a super stream that a stream client creates."},
		Setting{Keys: "stream.max_uncompressed_sub_entry_batch_size", Flag: "stream-max-uncompressed-batch-size",
			Default: "64MiB", Value: size(&c.MaxUncompressedBytes),
			Meaning: "Maximum size of a sub-batch after decompression, up to 512 MiB. max_message_size applies to each of its messages."},
	)...)
}
