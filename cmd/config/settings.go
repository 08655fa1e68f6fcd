package config

import (
	"log/slog"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/auth/oauth2"
	"github.com/warrenmq/warren/broker/protocol/mqtt"
	"github.com/warrenmq/warren/broker/protocol/stomp"
	"github.com/warrenmq/warren/broker/protocol/stream"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/config/internal/advanced"
	"github.com/warrenmq/warren/cmd/encrypted"
	"github.com/warrenmq/warren/cmd/internal/cmdline"
	"github.com/warrenmq/warren/cmd/logs"
	"github.com/warrenmq/warren/cmd/node"
)

// Settings holds the configuration of a node.
type Settings struct {
	// Node is the resulting configuration. It is complete after Load returns.
	Node node.Config
	// Warnings has one line for each non-fatal problem, such as an ignored key.
	Warnings []string
	// Files lists the configuration files that were read.
	Files []string

	log             logs.Config // log configuration; OpenLogs adds the console output
	console, stderr bool

	toSyslog        bool
	syslogTransport string
	syslogTLS       tlsfiles.Client

	discovery  conf.Setting // the line that selects a discovery backend, if any
	hasNetwork func() bool  // replaced in tests

	definitions     string
	definitionsTLS  tlsfiles.Client
	definitionsFrom conf.Sources

	server             oauth2.Server // defaults for all resource servers
	provider           tokenProvider // the unnamed default provider
	servers, providers []conf.Setting
	plainHTTPProviders bool
	signsIn            bool
	login              oauth2.SignInConfig // defaults for all sign-in options
	logins             []conf.Setting
	passwordRegexp     string // validated only if the regexp validator is selected

	pluginNames  []string       // all names in enabled_plugins, including built-in and unsupported plugins
	pluginsLost  bool           // there is a list of plugins, but it cannot be read
	pluginErrors error          // problems in enabled_plugins that do not stop the server
	clientID     auth.CertLogin // the certificate field that an MQTT client ID must match

	logDir, logFile string
	data            dataLocator
	erlang          erlangState
	refusals        refusals
	distribution    distribution
	trustStore      advanced.Entry // a key that configures RabbitMQ's trust store, if any
	plain           *Settings      // the settings without rabbitmq-env.conf and Bitnami's variables; nil if neither is used

	key encrypted.Key // decrypts values in configuration files

	files   string // the value of --config
	lenient bool
	flags   *pflag.FlagSet // nil if no flags are registered
	table   table
}

// New returns the settings with their defaults.
func New() *Settings {
	s := &Settings{log: logs.Config{Categories: make(map[string]slog.Level)}, hasNetwork: hasNetwork}
	s.data = dataLocator{warrenHome: "/var/lib/warren", rabbitmqHome: "/var/lib/rabbitmq"}
	s.Node.Protocols.STOMPSettings, s.Node.Protocols.MQTTSettings = stomp.DefaultConfig(), mqtt.DefaultConfig()
	s.Node.Protocols.Stream.Settings = stream.DefaultConfig()
	for _, part := range s.parts() {
		for i := range part.rows {
			s.table = append(s.table, &part.rows[i])
		}
	}
	for _, row := range s.table {
		row.source = "default"
		if err := row.Value.Set(row.Default); err != nil {
			panic(row.Key() + ": invalid default: " + err.Error()) // a programming error, caught by any test that calls New
		}
	}
	return s
}

// part is a section of the settings reference.
type part struct {
	topic string // the help topic that lists these settings
	title string
	rows  []Setting
}

func (s *Settings) parts() []part {
	return []part{
		{"node", "Node", s.node()},
		{"cluster", "Cluster", append(s.cluster(), s.distribution.rows()...)},
		{"tls", "TLS for AMQP clients", s.amqpTLS()},
		{"tls", "TLS for shovels and federation", s.links()},
		{"protocols", "Optional protocols", s.plugins()},
		{"stomp", "STOMP", s.stomp()},
		{"mqtt", "MQTT", s.mqtt()},
		{"stream", "Stream protocol", s.stream()},
		{"websocket", "WebSocket", s.webSocket()},
		{"websocket", "Web STOMP", s.webSTOMP()},
		{"websocket", "Web MQTT", s.webMQTT()},
		{"websocket", "Web AMQP", s.webAMQP()},
		{"xmpp", "XMPP gateway", append(s.xmpp(), outgoingTLSWithWildcards("xmpp.ssl_options", "the XMPP server", &s.Node.XMPP.TLS)...)},
		{"events", "Event exchange and message interceptors", s.events()},
		{"management", "Management UI and HTTP API", s.management()},
		{"metrics", "Metrics, health probes and tracing", s.monitoring()},
		{"definitions", "Default user and definitions", append(s.first(), outgoingTLS("definitions.tls", "the server of the definitions URL", &s.definitionsTLS)...)},
		{"definitions", "Defaults for new virtual hosts", s.vhosts()},
		{"limits", "Client connections and limits", s.clients()},
		{"auth", "Logins and passwords", s.security()},
		{"auth", "Authentication backends", s.backends()},
		{"auth-http", "HTTP authentication backend", append(s.httpBackend(), outgoingTLS("auth_http.ssl_options", "the authentication service", &s.Node.Auth.HTTPService.TLS)...)},
		{"ldap", "LDAP", append(s.ldapBackend(), outgoingTLS("auth_ldap.ssl_options", "an LDAP server", &s.Node.Auth.LDAPTLS)...)},
		{"oauth2", "OAuth 2", s.tokens()},
		{"oauth2", "OAuth 2 login to the management UI", s.signIn()},
		{"resources", "Memory and disk", s.resources()},
		{"resources", "Object store", s.objectStore()},
		{"logging", "Logging", append(s.logs(), outgoingTLS("log.syslog.ssl_options", "the syslog server", &s.syslogTLS)...)},
		{"settings", "Encrypted values", s.decoder()},
		{"settings", "Waivers", s.refusals.rows()},
	}
}

// Descriptions of the two flags that control how configuration files are read.
const (
	configMeaning = "Configuration files or directories, comma separated. Use none to read no file (default: " +
		"/etc/warren, or /etc/rabbitmq if /etc/warren has no configuration)."
	lenientMeaning = "Treat unknown keys in configuration files as warnings instead of errors."
)

// Flags adds a flag for each setting, and the flags that select configuration files.
func (s *Settings) Flags(f *pflag.FlagSet) {
	s.flags = f
	f.StringVar(&s.files, "config", "", configMeaning)
	f.BoolVar(&s.lenient, "lenient-config", false, lenientMeaning)
	s.erlang.addFlag(f)
	for _, row := range s.table {
		for _, flag := range row.flags() {
			f.Var(row.Value, flag, row.Meaning)
			f.Lookup(flag).Hidden = flag == row.OldFlag
			if row.mayBeInFile() {
				f.String(flag+"-file", "", fileMeaning(flag))
				f.Lookup(flag + "-file").Hidden = flag == row.OldFlag
			}
		}
	}
	cmdline.Watch(f)
}

func fileMeaning(flag string) string { return "Read the value of --" + flag + " from a file." }

// node returns the settings for the node's identity and addresses.
func (s *Settings) node() []Setting {
	c := &s.Node
	return []Setting{
		{Flag: "name", Value: text(&c.Name), Meaning: "Node name. It must be unique in the cluster and must not change between restarts (default: the host name)."},
		{Flag: "data", Value: text(&c.DataDir), Meaning: "Data directory (default: default_data, or else data/<name>)."},
		{Flag: "default-data", Value: text(&s.data.fallback),
			Meaning: "Default data directory, as the container images and the systemd unit set it. " +
				"If it already has a node's data, only --data and WARREN_DATA override it."},
		{Flag: "pid-file", Value: text(&c.PIDFile), Meaning: "File that holds the process ID while the node runs, as `rabbitmqctl wait` expects."},
		{Keys: "listeners.tcp.$ listeners.tcp", Flag: "listen", Default: ":5672", Value: addresses(&c.Listen, node.Nowhere), Read: items,
			Meaning: "Addresses of the AMQP listeners without TLS, comma separated. Use none to accept only TLS connections."},
		{Keys: "product.name", Flag: "product", Default: "RabbitMQ", Value: text(&c.Product), Meaning: "Product name reported to clients."},
		{Keys: "product.version", Flag: "product-version", Default: "4.2.0", Value: text(&c.ProductVersion), Meaning: "Product version reported to clients."},
	}
}

// amqpTLS returns the settings for AMQP over TLS.
func (s *Settings) amqpTLS() []Setting {
	c := &s.Node
	return []Setting{
		{Keys: "listeners.ssl.$ listeners.ssl", Flag: "tls-listen", Value: addresses(&c.TLSListen, ""), Read: items,
			Meaning: "Addresses of the AMQP listeners with TLS, comma separated, such as :5671 (default: none)."},
		{Keys: "ssl_options.certfile", Flag: "tls-cert", Value: text(&c.TLS.Cert),
			Meaning: "PEM file with the server certificate for AMQP, STOMP, MQTT and the stream protocol over TLS. You can replace the file while the node runs."},
		{Keys: "ssl_options.keyfile", Flag: "tls-key", Value: text(&c.TLS.Key), Meaning: "PEM file with the private key of the AMQP server certificate."},
		{Keys: "ssl_options.password", Flag: "tls-key-password", Secret: true, Value: text(&c.TLS.Password),
			Meaning: "Password of the private key in ssl_options.keyfile, if the key is encrypted."},
		{Keys: "ssl_options.cacertfile", Flag: "tls-ca", Value: text(&c.TLS.CA), Meaning: "PEM file with the CA certificates that verify AMQP client certificates."},
		{Keys: "ssl_options.verify ssl_options.fail_if_no_peer_cert", Flag: "tls-verify", Default: "none", Read: verify, Value: clientCerts(&c.TLS.ClientCerts),
			Meaning: "Verification of AMQP client certificates: none, peer (verify a certificate if the client presents one) or require. " +
				verifyInFiles},
		{Keys: "ssl_options.check_key_usage", Default: "true", Value: negated(&c.TLS.AnyKeyUsage),
			Meaning: "Refuse an AMQP client certificate whose key usage does not allow client authentication."},
		partialChain("ssl_options", &c.TLS.PartialChain),
		crlCheck(&c.TLS.Revocation, "ssl_options"), crlSources(&c.TLS.Revocation, "ssl_options"),
		{Keys: "ssl_options.depth", Flag: "tls-depth", Value: parsed(&c.TLS.Depth, "number", depth),
			Meaning: "Maximum number of intermediate CA certificates in an AMQP client's chain (default: 10)."},
		{Keys: "ssl_options.versions.$", Flag: "tls-versions", Default: "tlsv1.2,tlsv1.3", Read: items, Value: versions(&c.TLS.Versions),
			Meaning: "TLS versions that the AMQP listeners accept."},
		{Keys: "ssl.protocol_version.$ ssl.protocol_version", Read: items, Value: versions(&s.erlang.versions),
			Meaning: "Erlang's default TLS versions. If they exclude tlsv1.2, each versions key defaults to tlsv1.3, except that of XMPP."},
		{Keys: "ssl_options.ciphers.$", Flag: "tls-ciphers", Read: items, Value: ciphers(&c.TLS.Ciphers),
			Meaning: "Cipher suites that the AMQP listeners accept, by their OpenSSL names " + defaultCiphers},
		{Keys: "ssl_handshake_timeout", Flag: "tls-handshake-timeout", Default: "5s", Value: duration(&c.TLSTimeout, time.Millisecond),
			Meaning: "Time limit for an AMQP client to complete the TLS handshake. A number without a unit is in milliseconds."},
	}
}

// cluster returns the settings for cluster formation and replication.
func (s *Settings) cluster() []Setting {
	c := &s.Node
	return []Setting{
		{Keys: "cluster_name", Flag: "cluster-name", Default: "warren", Value: text(&c.ClusterName), Meaning: "Cluster name reported to clients."},
		{Flag: "gossip", Value: text(&c.Gossip),
			Meaning: "Listen address for gossip, which nodes use to discover each other and detect failures (default: " +
				"127.0.0.1:7946, or :7946 if a cluster secret is set)."},
		{Flag: "peer", Value: text(&c.Peer),
			Meaning: "Listen address for replication and other requests between nodes (default: 127.0.0.1:7947, or :7947 if a cluster secret is set)."},
		{Flag: "advertise", Value: text(&c.Advertise), Meaning: "Host name or IP address that other nodes use to reach this node (default: detected automatically)."},
		{Keys: "seeds cluster_formation.classic_config.nodes.$ cluster_formation.dns.hostname cluster_formation.k8s.service_name",
			Flag: "seeds", Value: words(&c.Seeds), Read: seeds,
			Meaning: "Gossip addresses of other nodes, comma separated. Each entry is host:port, a DNS name, or file:/path for a file that lists addresses."},
		{Keys: "expect cluster_formation.target_cluster_size_hint cluster_formation.classic_config.nodes.$",
			Flag: "expect", Default: "1", Value: number(&c.Expect, 0), Read: expect,
			Meaning: "Number of nodes to wait for before forming a new cluster. " +
				"With 0, the node never forms a cluster and waits to join an existing one. Setting seeds changes the default to 0."},
		{Flag: "secret", Secret: true, Value: text(&c.Secret),
			Meaning: "Shared secret of the cluster, at least 16 bytes long. Without a secret, nodes communicate only over the loopback interface. " +
				"With peer discovery, the default is the content of /var/lib/rabbitmq/.erlang.cookie."},
		{Flag: "secondary-secret", Secret: true, Value: text(&c.SecondarySecret),
			Meaning: "Another secret that this node accepts from other nodes, but does not use itself. " +
				"Set it only while you change the cluster secret. An empty value or file means none."},
		{Flag: "cluster-cert", Value: text(&c.PeerFiles.Cert),
			Meaning: "PEM file with this node's certificate for connections between nodes, issued for the node name. " +
				"You can replace the file while the node runs (default: a certificate derived from the cluster secret)."},
		{Flag: "cluster-key", Value: text(&c.PeerFiles.Key), Meaning: "PEM file with the private key of this node's cluster certificate."},
		{Flag: "cluster-ca", Value: text(&c.PeerFiles.CA), Meaning: "PEM file with the CA certificate that signed the cluster certificates of all nodes."},
		{Flag: "zone", Value: text(&c.Zone), Meaning: "Availability zone of this node. Replicas are spread across zones."},
		{Flag: "groups-per-node", Default: "4", Value: number(&c.GroupsPerNode, 0),
			Meaning: "Number of queue groups that each node adds to the cluster. " +
				"A queue group is a Raft group that replicates many queues. Use the same value on all nodes."},
		{Flag: "queues-per-group", Default: "256", Value: number(&c.QueuesPerGroup, math.MaxInt32),
			Meaning: "Number of queues at which a queue group counts as full. New queues fill one group of their node before they use the next. " +
				"0 puts each new queue into the emptiest group instead. Use the same value on all nodes."},
		{Flag: "balance-queues", Default: "true", Value: boolean(&c.BalanceQueues),
			Meaning: "Automatically move queues off a queue group that stays busy, and off a node with far more than its share of the load. " +
				"Use the same value on all nodes."},
		{Keys: "quorum_queue.initial_cluster_size", Flag: "replicas", Default: "3", Value: number(&c.Replicas, 0),
			Meaning: "Number of replicas of each queue, unless the queue requests a different number. Use the same value on all nodes."},
		{Flag: "replicate-transient", Default: "false", Value: boolean(&c.ReplicateTransient),
			Meaning: "Also replicate non-durable queues, except exclusive ones. " +
				"These queues then survive node failures and cluster restarts. Use the same value on all nodes."},
		{Flag: "rebuild-after", Default: "10m", Value: orNever(&c.RebuildAfter, time.Second),
			Meaning: "How long a node can be down before its replicas are re-created on other nodes. 0 means never."},
		{Flag: "forget-after", Default: "0", Value: duration(&c.ForgetAfter, time.Second),
			Meaning: "How long a node can be down before it is removed from the cluster, as with forget_cluster_node. A node that a queue needs is kept. 0 means never."},
		{Keys: "cluster_partition_handling", Flag: partitionHandling, Default: "ignore", Value: partitionMode(&c.PauseMinority),
			Meaning: "With pause_minority, a node that has been cut off from the majority or had a stalled disk for 15 s closes its clients, " +
				"and refuses new ones until it recovers. Repeated shorter outages add up. " +
				"With ignore, clients stay connected and wait. The other values act as ignore, with a warning."},
		{Flag: "meta-voters", Default: "5", Value: number(&c.MetaVoters, 0),
			Meaning: "Number of voters in the meta group, the Raft group that stores definitions and cluster membership. Use the same odd number on all nodes."},
		{Keys: "queue_leader_locator queue_master_locator", Flag: "queue-leader-locator", Default: "client-local", Value: oneOf(&c.LeaderLocator,
			choice[string]{"client-local", "client-local"}, choice[string]{"balanced", "balanced"}, choice[string]{"random", "balanced"},
			choice[string]{"least-leaders", "balanced"}, choice[string]{"min-masters", "balanced"}),
			Meaning: "Where the leader of a new queue is placed, unless an argument or policy overrides it. " +
				"client-local uses the node that the declaring client is connected to. balanced spreads leaders across all nodes."},
		{Keys: "vhost_max", Flag: "vhost-max", Default: "0", Value: number(&c.ClusterLimits.VHosts, 0),
			Meaning: "Maximum number of virtual hosts in the cluster. 0 means no limit. Use the same value on all nodes."},
		{Keys: "cluster_queue_limit", Flag: "cluster-queue-limit", Default: "0", Value: number(&c.ClusterLimits.Queues, 0),
			Meaning: "Maximum number of queues in the cluster. 0 means no limit. Use the same value on all nodes."},
		{Keys: "cluster_exchange_limit", Flag: "cluster-exchange-limit", Default: "0", Value: number(&c.ClusterLimits.Exchanges, 0),
			Meaning: "Maximum number of exchanges in the cluster, including predeclared exchanges. 0 means no limit. Use the same value on all nodes."},
		{Keys: "shovel.topology.predeclared", Flag: "shovel-topology-predeclared", Default: "false", Value: boolean(&c.PredeclaredShovels),
			Meaning: "Default of src-predeclared and dest-predeclared: shovels wait for missing queues instead of declaring them. Use the same value on all nodes."},
		{Flag: "delivery-count-semantics", Default: "4.3", Value: oneOf(&c.CountReturns, choice[bool]{"4.3", false}, choice[bool]{"4.2", true}),
			Meaning: "Which requeues count toward the delivery limit of a quorum queue. With 4.3, basic.reject and closed channels count. " +
				"With 4.2, every requeue by a client counts, including basic.nack, as in RabbitMQ 3.x to 4.2. " +
				"The policy key delivery-count-semantics overrides this setting. " +
				"Use the same value on all nodes."},
	}
}

// clients returns the settings that limit client connections.
func (s *Settings) clients() []Setting {
	c := &s.Node
	return []Setting{
		{Keys: "max_message_size", Flag: "max-message-size", Default: "16MiB", Value: size(&c.MaxMessageBytes),
			Meaning: "Maximum size of a message body, up to 512 MiB. " +
				"If you set more than 32 MiB, the minimum free disk space (see disk_free_limit) increases by the size that you set."},
		{Keys: "max_channels_per_connection channel_max", Flag: "channel-max", Default: "2047", Value: channels(&c.ChannelMax),
			Meaning: "Maximum number of channels per connection. 0 means 65535."},
		{Keys: "session_max_per_connection", Default: "64", Value: number(&c.MaxSessions, math.MaxUint16),
			Meaning: "Maximum number of sessions per AMQP 1.0 connection, up to 65535."},
		{Keys: "link_max_per_session", Default: "256", Value: number(&c.MaxLinks, math.MaxInt32),
			Meaning: "Maximum number of links per AMQP 1.0 session."},
		{Keys: "deprecated_features.permit.amqp_address_v1", Default: "true", Value: negated(&c.ForbidAddressV1),
			Meaning: "Accept AMQP 1.0 addresses of version 1, such as /queue/NAME and plain queue names."},
		{Keys: "frame_max", Flag: "frame-max", Default: "131072", Value: binarySize(&c.FrameMax),
			Meaning: "Maximum AMQP frame size in bytes, from 4096 to 64 MiB. It must not be smaller than initial_frame_max."},
		{Keys: "heartbeat", Flag: "heartbeat", Default: "60s", Value: orNever(&c.Heartbeat, time.Second),
			Meaning: "Heartbeat timeout proposed to clients. A number without a unit is in seconds. 0 proposes no heartbeats."},
		{Keys: "consumer_timeout", Flag: "consumer-timeout", Default: "30m", Value: orNever(&c.ConsumerTimeout, time.Millisecond),
			Meaning: "How long a delivery can stay unacknowledged. A number without a unit is in milliseconds. 0 means no limit."},
		{Keys: "consumer_timeout_action", Flag: "consumer-timeout-action",
			Value: oneOf(&c.ConsumerTimeoutAction, choice[string]{"", ""}, choice[string]{"cancel", "cancel"}, choice[string]{"close", "close"}),
			Meaning: "What a consumer timeout does: cancel cancels the consumer, and close closes its channel with error 406, as in RabbitMQ 4.2. " +
				"The default is cancel, but close for Dramatiq's delay queues. Arguments and the policy key consumer-timeout-action override this setting."},
		{Keys: "handshake_timeout", Flag: "handshake-timeout", Default: "10s", Value: duration(&c.HandshakeTimeout, time.Millisecond),
			Meaning: "Time limit for a client to complete the AMQP handshake and log in. A number without a unit is in milliseconds."},
		{Keys: "initial_frame_max", Flag: "initial-frame-max", Default: "8192", Value: binarySize(&c.InitialFrameMax),
			Meaning: "Maximum AMQP frame size in bytes before a client has logged in."},
		{Keys: "max_connections connection_max", Flag: "connection-max", Default: "50000", Value: number(&c.MaxConnections, math.MaxInt),
			Meaning: "Maximum number of client connections to this node. The node lowers this limit if the open file limit is too low for it."},
		{Keys: "tcp_listen_options.backlog", Flag: "tcp-backlog", Default: "0", Value: number(&c.Sockets.Backlog, 0),
			Meaning: "Maximum number of AMQP connections waiting to be accepted (the TCP listen backlog). 0 uses the kernel's maximum."},
		{Keys: "tcp_listen_options.sndbuf", Flag: "tcp-sndbuf", Default: "0", Value: size(&c.Sockets.SendBuffer),
			Meaning: "Size of the TCP send buffer of each AMQP connection. 0 lets the kernel adjust the size."},
		{Keys: "tcp_listen_options.recbuf", Flag: "tcp-recbuf", Default: "0", Value: size(&c.Sockets.ReceiveBuffer),
			Meaning: "Size of the TCP receive buffer of each AMQP connection. 0 lets the kernel adjust the size."},
		{Keys: "channel_max_per_node", Flag: "channel-max-per-node", Default: "0", Value: number(&c.MaxChannels, 0),
			Meaning: "Maximum number of channels on this node, across all connections. 0 means no limit."},
		{Keys: "consumer_max_per_channel", Flag: "consumer-max-per-channel", Default: "0", Value: number(&c.MaxConsumers, 0),
			Meaning: "Maximum number of consumers per channel. 0 means no limit."},
		{Keys: "quorum_queue.property_equivalence.relaxed_checks_on_redeclaration", Flag: "relaxed-redeclare", Default: "false", Value: boolean(&c.RelaxedRedeclare),
			Meaning: "Let clients redeclare an existing quorum queue as a classic queue, even with different properties."},
		{Flag: "on-mismatch", Default: "refuse", Value: oneOf(&c.ReviseQueues, choice[bool]{"refuse", false}, choice[bool]{"update", true}),
			Meaning: "What happens when a client redeclares a queue with different arguments: refuse the declaration, or update the queue. " +
				"An update keeps omitted arguments and removes arguments whose value is void. " +
				"A change of queue type, priorities, single active consumer or replica count is always refused."},
		{Flag: "default-prefetch", Default: "0", Value: number(&c.Prefetch, 0),
			Meaning: "Prefetch count for channels whose client does not set one. 0 means no limit."},
	}
}

// resources returns the memory and disk settings.
func (s *Settings) resources() []Setting {
	c := &s.Node
	return []Setting{
		{Keys: "vm_memory_high_watermark.absolute vm_memory_high_watermark.relative", Flag: "memory-watermark",
			Default: "0.6", Value: parsed(&c.Watermark, "size", alarm.ParseWatermark),
			Meaning: "Memory use at which the memory alarm blocks publishers. Give a fraction of the node's available memory, or a size such as 2GB."},
		{Keys: "total_memory_available_override_value", Flag: "memory", Default: "0", Value: size(&c.MemoryTotal),
			Meaning: "Memory available to the node. 0 uses the machine's memory or the cgroup limit, whichever is lower."},
		{Keys: "disk_free_limit.absolute disk_free_limit.relative", Flag: "disk-free-limit", Default: "50MB",
			Read: diskFree, Value: parsed(&c.DiskFreeLimit, "size", alarm.ParseDiskFreeLimit),
			Meaning: "Free disk space below which the disk alarm blocks publishers. " +
				"Give a size, or a multiple of the node's memory such as 1.0. The effective limit is at least 160 MiB. " +
				"0 disables the limit, except on a node with tiered streams."},
		{Flag: "transient-bytes", Default: "0", Value: size(&c.TransientBytes),
			Meaning: "Memory limit for messages in non-durable and exclusive queues. When half of it is used, the oldest messages are moved to disk. " +
				"0 uses 1/8 of the node's memory, up to 64 MiB."},
		{Flag: "log-cache", Default: "0", Value: size(&c.CacheBytes),
			Meaning: "Size of the memory cache for recently written messages and for messages read ahead from disk. 0 uses 1/16 of the node's memory, up to 48 MiB."},
		{Flag: "unconfirmed-bytes", Default: "16MiB", Value: size(&c.UnconfirmedBytes),
			Meaning: "Maximum size of the published messages in flight from this node to the leader of one queue group. " +
				"Publishers wait when the limit is reached, and while the leader responds also when nine batches are unconfirmed."},
		{Flag: "partial-message-buffer", OldFlag: "unfinished-bytes", Default: "0", Value: size(&c.UnfinishedBytes),
			Meaning: "Memory limit per connection for partially received messages and uncommitted transactions. A connection that exceeds it is closed. " +
				"0 uses 1/32 of the node's memory, up to 256 MiB, but at least 4 times max_message_size."},
		{Flag: "partial-message-buffer-total", OldFlag: "unfinished-total", Default: "0", Value: size(&c.UnfinishedTotal),
			Meaning: "Memory limit across all connections for partially received messages and uncommitted transactions. " +
				"At this limit, or earlier if the memory budget is short, publishers wait and take turns to finish. " +
				"0 uses 1/4 of the node's memory."},
		{Flag: "delivery-window", Default: "1MiB", Value: size(&c.DeliveryWindow),
			Meaning: "Maximum size of the messages in flight to one consumer. A message is in flight until it is written to the socket."},
		{Flag: "delivery-budget", Default: "16MiB", Value: size(&c.DeliveryBudget),
			Meaning: "Maximum size of the messages in flight to all consumers on one connection. " +
				"When the limit is reached, additional consumers on the connection can have only a small amount of data in flight."},
		{Flag: "publish-timeout", Default: "30s", Value: orNever(&c.PublishTimeout, time.Second),
			Meaning: "How long a published message waits for its queue to have a leader. " +
				"After that, a publisher that uses confirms receives basic.nack. 0 waits indefinitely, as RabbitMQ does."},
		{Flag: "stall-timeout", Default: "60s", Value: duration(&c.StallTimeout, time.Second),
			Meaning: "How long the disk can stall before the node exits. If a stall lasts longer than 1 second, the node transfers leadership to other nodes."},
		{Flag: "snapshot-rate", Default: "128MiB", Value: size(&c.SnapshotRate),
			Meaning: "Maximum bytes per second that this node sends in snapshots, on average. Snapshots copy messages to new or lagging replicas. " +
				"The limit does not apply while a queue group has no majority without that replica."},
		{Flag: "scrub-rate", Default: "4MiB", Value: rate(&c.ScrubRate),
			Meaning: "Maximum bytes per second read by the daily scrub, which checks stored messages for corruption. 0 disables the scrub."},
		{Flag: "stream-loss-wait", Default: "1h", Value: orNever(&c.StreamLossWait, time.Second),
			Meaning: "How long consumers wait at stream messages that are corrupt on every replica, before Warren gives those messages up. " +
				"0 waits for an operator, as Warren always does for absent and unreadable files."},
		{Flag: "log-loss-wait", Default: "1m", Value: orNever(&c.LogLossWait, time.Second),
			Meaning: "How long consumers wait at messages whose log entry is corrupt on every replica, before Warren gives those " +
				"messages up. 0 waits for an operator, as Warren always does after read errors."},
	}
}

// gossipPort is the default gossip port. It also applies to seeds derived from RabbitMQ node names.
const gossipPort = "7946"

// seeds converts RabbitMQ node names (rabbit@host) to gossip addresses.
func seeds(found []conf.Setting) string {
	if found[0].Key == "seeds" {
		return found[0].Value
	}
	var list []string
	for _, s := range found {
		_, host, at := strings.Cut(s.Value, "@")
		if !at {
			host = s.Value
		}
		list = append(list, host+":"+gossipPort)
	}
	return strings.Join(list, ",")
}

// expect returns the expected cluster size, which defaults to the number of listed nodes.
func expect(found []conf.Setting) string {
	if strings.HasPrefix(found[0].Key, "cluster_formation.classic_config.") {
		return strconv.Itoa(len(found))
	}
	return found[0].Value
}

// diskFree returns the free disk limit as text. It turns a .relative value such as "2" into "2.0", so that the parser reads it as a
// multiple of the memory size instead of a byte count.
func diskFree(found []conf.Setting) string {
	s := found[0]
	if strings.HasSuffix(s.Key, ".relative") && !strings.Contains(s.Value, ".") {
		return s.Value + ".0"
	}
	return s.Value
}
