package config

import (
	"log/slog"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/auth/oauth2"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/encrypted"
	"github.com/warrenmq/warren/cmd/logs"
	"github.com/warrenmq/warren/cmd/node"
)

// Settings are those of a node.
type Settings struct {
	// Node is what they say, complete once Load has returned.
	Node node.Config
	// Warnings are keys without a meaning here, and the like; one line each.
	Warnings []string
	// Files are those that were read.
	Files []string

	log             logs.Config // but for the console, which OpenLogs is told
	console, stderr bool

	toSyslog        bool
	syslogTransport string
	syslogTLS       tlsfiles.Client

	discovery conf.Setting // the line that asks for it, if any

	definitions     string
	definitionsTLS  tlsfiles.Client
	definitionsFrom conf.Sources

	server             oauth2.Server // what is said of all of them
	provider           tokenProvider // that which has no name
	servers, providers []conf.Setting
	signsIn            bool
	login              oauth2.SignInConfig // what is said of all of them
	logins             []conf.Setting
	passwordRegexp     string // which need not be one unless it counts

	logDir, logFile string
	dataParent      string // of the data folder, where only that is told; "": data

	key encrypted.Key // of values in files

	files   string // --config
	lenient bool
	flags   *pflag.FlagSet // nil without
	table   table
}

// New returns the settings with their defaults.
func New() *Settings {
	s := &Settings{log: logs.Config{Categories: make(map[string]slog.Level)}}
	for _, part := range s.parts() {
		for i := range part.rows {
			s.table = append(s.table, &part.rows[i])
		}
	}
	for _, row := range s.table {
		row.source = "default"
		if err := row.Value.Set(row.Default); err != nil {
			panic(row.Key() + ": its default is refused: " + err.Error()) // New is called by every test
		}
	}
	return s
}

// part is a chapter of the table.
type part struct {
	title string
	rows  []Setting
}

func (s *Settings) parts() []part {
	return []part{
		{"The node", s.node()},
		{"The HTTP API", s.management()},
		{"Metrics and probes", s.monitoring()},
		{"The cluster", s.cluster()},
		{"What a cluster begins with", s.first()},
		{"New virtual hosts", s.vhosts()},
		{"Clients", s.clients()},
		{"Who is let in", s.security()},
		{"Who knows clients", s.backends()},
		{"A service that knows clients", s.service()},
		{"A directory that knows clients", s.directory()},
		{"Tokens of an identity provider", s.tokens()},
		{"Logins to the management page with such tokens", s.signIn()},
		{"Memory and disk", s.resources()},
		{"Logs", s.logs()},
		{"Encrypted values", s.decoder()},
	}
}

// Flags adds a flag for each setting, and those that say where the others are.
func (s *Settings) Flags(f *pflag.FlagSet) {
	s.flags = f
	f.StringVar(&s.files, "config", "", "files and folders of settings, comma separated; none: no file (default: /etc/warren, else /etc/rabbitmq)")
	f.BoolVar(&s.lenient, "lenient-config", false, "only warn of keys in files that nobody knows")
	for _, row := range s.table {
		if row.Flag == "" {
			continue
		}
		f.Var(row.Value, row.Flag, row.Meaning)
		if row.mayBeInFile() {
			f.String(row.Flag+"-file", "", "file that holds it")
		}
	}
}

// node is who and where the node is.
func (s *Settings) node() []Setting {
	c := &s.Node
	return []Setting{
		{Flag: "name", Value: text(&c.Name), Meaning: "the node's name, stable and unique in the cluster (default: the host's name)"},
		{Flag: "data", Value: text(&c.DataDir), Meaning: "data folder (default: data/<name>)"},
		{Flag: "pid-file", Value: text(&c.PIDFile), Meaning: "file that has the number of the node's process while it runs, as `rabbitmqctl wait` looks for"},
		{Keys: "listeners.tcp.$ listeners.tcp", Flag: "listen", Default: ":5672", Value: addresses(&c.Listen, node.Nowhere), Read: items,
			Meaning: "addresses for AMQP clients, comma separated; none: they only come with TLS"},
		{Keys: "listeners.ssl.$ listeners.ssl", Flag: "tls-listen", Value: addresses(&c.TLSListen, ""), Read: items, Meaning: "addresses for AMQP clients with TLS, such as :5671 (default: none)"},
		{Keys: "ssl_options.certfile", Flag: "tls-cert", Value: text(&c.TLS.Cert), Meaning: "PEM file with the certificate for TLS; it may change while the node runs"},
		{Keys: "ssl_options.keyfile", Flag: "tls-key", Value: text(&c.TLS.Key), Meaning: "PEM file with its key"},
		{Keys: "ssl_options.cacertfile", Flag: "tls-ca", Value: text(&c.TLS.CA), Meaning: "PEM file with the authorities of clients' certificates"},
		{Keys: "ssl_options.verify ssl_options.fail_if_no_peer_cert", Flag: "tls-verify", Default: "none", Read: verify, Value: clientCerts(&c.TLS.ClientCerts),
			Meaning: "clients' certificates: checked if shown (peer), or required"},
		{Keys: "loopback_users.$ loopback_users", Flag: "loopback-users", Default: "guest", Value: wordsOrNone(&c.LoopbackUsers), Read: switched,
			Meaning: "users that may connect from this machine only, comma separated; none lifts it"},
		{Keys: "product.name", Flag: "product", Default: "RabbitMQ", Value: text(&c.Product), Meaning: "product name that clients are told"},
		{Keys: "product.version", Flag: "product-version", Default: "4.2.0", Value: text(&c.ProductVersion), Meaning: "version of the product that clients are told"},
	}
}

// cluster is how the node finds the others, and what they do together.
func (s *Settings) cluster() []Setting {
	c := &s.Node
	return []Setting{
		{Keys: "cluster_name", Flag: "cluster-name", Default: "warren", Value: text(&c.ClusterName), Meaning: "cluster name that clients are told"},
		{Flag: "gossip", Value: text(&c.Gossip), Meaning: "address for gossip between nodes (default: 127.0.0.1:7946, with a secret :7946)"},
		{Flag: "peer", Value: text(&c.Peer), Meaning: "address for RPC between nodes (default: 127.0.0.1:7947, with a secret :7947)"},
		{Flag: "advertise", Value: text(&c.Advertise), Meaning: "host that other nodes reach this one at (default: found)"},
		{Keys: "seeds cluster_formation.classic_config.nodes.$ cluster_formation.dns.hostname cluster_formation.k8s.service_name", Flag: "seeds", Value: words(&c.Seeds), Read: seeds,
			Meaning: "where other nodes' gossip is found: host:port, DNS names or file:/path, comma separated"},
		{Keys: "expect cluster_formation.target_cluster_size_hint cluster_formation.classic_config.nodes.$", Flag: "expect", Default: "1", Value: number(&c.Expect, 0), Read: expect,
			Meaning: "how many fresh nodes form the cluster together; 0, as where seeds are named without it: only ever join one"},
		{Flag: "secret", Secret: true, Value: text(&c.Secret), Meaning: "secret of the cluster, at least 16 bytes; without one nodes speak over loopback only"},
		{Flag: "cluster-cert", Value: text(&c.PeerFiles.Cert), Meaning: "PEM file with this node's certificate for the others, by its name; it may change while the node runs (default: one made from the secret)"},
		{Flag: "cluster-key", Value: text(&c.PeerFiles.Key), Meaning: "PEM file with its key"},
		{Flag: "cluster-ca", Value: text(&c.PeerFiles.CA), Meaning: "PEM file with the authority of all nodes' certificates"},
		{Flag: "zone", Value: text(&c.Zone), Meaning: "failure zone: replicas are spread over zones"},
		{Flag: "groups-per-node", Default: "4", Value: number(&c.GroupsPerNode, 0), Meaning: "queue groups that a node brings; the same on all nodes"},
		{Keys: "quorum_queue.initial_cluster_size", Flag: "replicas", Default: "3", Value: number(&c.Replicas, 0),
			Meaning: "replicas of a queue group that no queue asks another number for; the same on all nodes"},
		{Flag: "replicate-transient", Default: "false", Value: boolean(&c.ReplicateTransient),
			Meaning: "replicas for queues that are neither durable nor exclusive, too, which then outlive their node, and restarts of the cluster; the same on all nodes"},
		{Flag: "rebuild-after", Default: "10m", Value: orNever(&c.RebuildAfter, time.Second), Meaning: "how long a node may be down until its replicas are made elsewhere; 0: for ever"},
		{Flag: "forget-after", Default: "0", Value: duration(&c.ForgetAfter, time.Second),
			Meaning: "how long a node may be down until the cluster forgets it, as forget_cluster_node does; 0: for ever"},
		{Flag: "meta-voters", Default: "5", Value: number(&c.MetaVoters, 0), Meaning: "how many nodes vote on definitions and members, an odd number; the same on all nodes"},
		{Keys: "queue_leader_locator queue_master_locator", Flag: "queue-leader-locator", Default: "client-local", Value: oneOf(&c.LeaderLocator,
			choice[string]{"client-local", "client-local"}, choice[string]{"balanced", "balanced"}, choice[string]{"random", "balanced"},
			choice[string]{"least-leaders", "balanced"}, choice[string]{"min-masters", "balanced"}),
			Meaning: "where queues are led that do not say: client-local, on the node of the client that declares them, or balanced over all"},
		{Keys: "vhost_max", Flag: "vhost-max", Default: "0", Value: number(&c.ClusterLimits.VHosts, 0), Meaning: "virtual hosts of the cluster; 0: no limit; the same on all nodes"},
		{Keys: "cluster_queue_limit", Flag: "cluster-queue-limit", Default: "0", Value: number(&c.ClusterLimits.Queues, 0), Meaning: "queues of the cluster; 0: no limit; the same on all nodes"},
		{Keys: "cluster_exchange_limit", Flag: "cluster-exchange-limit", Default: "0", Value: number(&c.ClusterLimits.Exchanges, 0),
			Meaning: "exchanges of the cluster, with the predeclared ones; 0: no limit; the same on all nodes"},
		{Flag: "delivery-count-semantics", Default: "4.3", Value: oneOf(&c.CountReturns, choice[bool]{"4.3", false}, choice[bool]{"4.2", true}),
			Meaning: "which returns count toward the delivery limit of a quorum queue: basic.reject and closed channels (4.3), or all, including basic.nack (4.2, as in RabbitMQ 3.x to 4.2); the policy key delivery-count-semantics overrides it; use the same value on all nodes"},
	}
}

// clients is what they may have.
func (s *Settings) clients() []Setting {
	c := &s.Node
	return []Setting{
		{Keys: "max_message_size", Flag: "max-message-size", Default: "16MiB", Value: size(&c.MaxMessageBytes), Meaning: "the largest message body that is accepted, up to 512 MiB; above 32 MiB, this size is added to the minimum of disk_free_limit"},
		{Keys: "max_channels_per_connection channel_max", Flag: "channel-max", Default: "2047", Value: channels(&c.ChannelMax), Meaning: "channels of a connection; 0: 65535"},
		{Keys: "frame_max", Flag: "frame-max", Default: "131072", Value: binarySize(&c.FrameMax), Meaning: "bytes of a frame"},
		{Keys: "heartbeat", Flag: "heartbeat", Default: "60s", Value: orNever(&c.Heartbeat, time.Second), Meaning: "heartbeat that clients are asked for, in seconds; 0: none"},
		{Keys: "consumer_timeout", Flag: "consumer-timeout", Default: "30m", Value: orNever(&c.ConsumerTimeout, time.Millisecond),
			Meaning: "how long a delivery may stay unanswered, in milliseconds; 0: for ever"},
		{Keys: "handshake_timeout", Flag: "handshake-timeout", Default: "10s", Value: duration(&c.HandshakeTimeout, time.Millisecond), Meaning: "until a client is logged in, in milliseconds"},
		{Keys: "ssl_handshake_timeout", Flag: "tls-handshake-timeout", Default: "5s", Value: duration(&c.TLSTimeout, time.Millisecond), Meaning: "of the TLS handshake before it, in milliseconds"},
		{Keys: "initial_frame_max", Flag: "initial-frame-max", Default: "8192", Value: binarySize(&c.InitialFrameMax), Meaning: "bytes of a frame of a client that is not logged in"},
		{Keys: "max_connections connection_max", Flag: "connection-max", Default: "50000", Value: number(&c.MaxConnections, math.MaxInt), Meaning: "connections of this node; fewer when it may not open so many files"},
		{Keys: "tcp_listen_options.backlog", Flag: "tcp-backlog", Default: "0", Value: number(&c.Sockets.Backlog, 0), Meaning: "clients that may wait until they are accepted; 0: as many as the kernel allows"},
		{Keys: "tcp_listen_options.sndbuf", Flag: "tcp-sndbuf", Default: "0", Value: size(&c.Sockets.SendBuffer), Meaning: "the kernel's buffer for what a client is sent; 0: it grows as needed"},
		{Keys: "tcp_listen_options.recbuf", Flag: "tcp-recbuf", Default: "0", Value: size(&c.Sockets.ReceiveBuffer), Meaning: "the same for what a client sends"},
		{Keys: "channel_max_per_node", Flag: "channel-max-per-node", Default: "0", Value: number(&c.MaxChannels, 0), Meaning: "channels of all connections of this node; 0: no limit"},
		{Keys: "consumer_max_per_channel", Flag: "consumer-max-per-channel", Default: "0", Value: number(&c.MaxConsumers, 0), Meaning: "consumers of a channel; 0: no limit"},
		{Keys: "quorum_queue.property_equivalence.relaxed_checks_on_redeclaration", Flag: "relaxed-redeclare", Default: "false", Value: boolean(&c.RelaxedRedeclare),
			Meaning: "let clients declare a classic queue that is a quorum queue by now, with other properties"},
		{Flag: "on-mismatch", Default: "refuse", Value: oneOf(&c.ReviseQueues, choice[bool]{"refuse", false}, choice[bool]{"update", true}),
			Meaning: "what becomes of a declaration of a queue that is there with other arguments: refuse, or update the queue. Arguments that it does not name stay, and one that is void in it goes; " +
				"another type, priority, single active consumer or number of replicas is refused all the same"},
		{Flag: "default-prefetch", Default: "0", Value: number(&c.Prefetch, 0), Meaning: "prefetch of channels whose clients set none; 0: none"},
	}
}

// resources are memory and disk.
func (s *Settings) resources() []Setting {
	c := &s.Node
	return []Setting{
		{Keys: "vm_memory_high_watermark.absolute vm_memory_high_watermark.relative", Flag: "memory-watermark", Default: "0.6", Value: limit(&c.Watermark, alarm.ParseWatermark),
			Meaning: "memory beyond which publishers wait: a part of what the node may use, or a size as in 2GB"},
		{Keys: "total_memory_available_override_value", Flag: "memory", Default: "0", Value: size(&c.MemoryTotal), Meaning: "memory that the node may use; 0: that of the machine, or of its control group"},
		{Keys: "disk_free_limit.absolute disk_free_limit.relative", Flag: "disk-free-limit", Default: "50MB", Read: diskFree, Value: limit(&c.DiskFreeLimit, alarm.ParseDiskFreeLimit),
			Meaning: "free disk below which publishers wait, 192 MiB at the least: a size, or a multiple of the memory as in 1.0; 0: no limit"},
		{Flag: "transient-bytes", Default: "0", Value: size(&c.TransientBytes), Meaning: "memory limit for the messages of non-durable and exclusive queues; from half of it on, the oldest messages are spilled to disk; 0: an eighth of the node's memory, at most 64 MiB"},
		{Flag: "log-cache", Default: "48MiB", Value: size(&c.CacheBytes), Meaning: "memory for what was written last, and for what is read ahead"},
		{Flag: "unconfirmed-bytes", Default: "16MiB", Value: size(&c.UnconfirmedBytes), Meaning: "what a node may have under way to the leader of one queue group; beyond it publishers wait"},
		{Flag: "unfinished-bytes", Default: "0", Value: size(&c.UnfinishedBytes),
			Meaning: "what one connection may have sent of messages and transactions that are not complete; 0: a thirty-second part of what the node may use, at most 256 MiB, and four messages at the least"},
		{Flag: "unfinished-total", Default: "0", Value: size(&c.UnfinishedTotal), Meaning: "the same for all connections together; beyond it one ends that has more than its part and sends more; 0: a quarter of what the node may use"},
		{Flag: "delivery-window", Default: "1MiB", Value: size(&c.DeliveryWindow), Meaning: "what may be on its way to one consumer, until it is written to the socket"},
		{Flag: "delivery-budget", Default: "16MiB", Value: size(&c.DeliveryBudget), Meaning: "the same for all consumers of a connection; beyond it each further one has a small window"},
		{Flag: "publish-timeout", Default: "30s", Value: orNever(&c.PublishTimeout, time.Second),
			Meaning: "how long a message may wait for somebody to lead its queue until a publisher with confirms has a basic.nack; 0: for ever, as in RabbitMQ"},
		{Flag: "stall-timeout", Default: "60s", Value: duration(&c.StallTimeout, time.Second), Meaning: "how long the disk may stall before the node exits. Leadership moves to other nodes after one second"},
		{Flag: "snapshot-rate", Default: "128MiB", Value: size(&c.SnapshotRate), Meaning: "what a node sends of snapshots a second, with the messages of queues that move or lag"},
		{Flag: "scrub-rate", Default: "4MiB", Value: rate(&c.ScrubRate), Meaning: "how much of the log is read a second, once a day, to find damage before it matters; 0: nothing"},
	}
}

func clientCerts(to *tlsfiles.ClientCerts) *value[tlsfiles.ClientCerts] {
	return oneOf(to, choice[tlsfiles.ClientCerts]{"none", tlsfiles.NoClientCerts},
		choice[tlsfiles.ClientCerts]{"peer", tlsfiles.VerifyClientCerts}, choice[tlsfiles.ClientCerts]{"require", tlsfiles.RequireClientCerts})
}

// verify reads RabbitMQ's two answers to the question what clients' certificates are for.
func verify(found []conf.Setting) string {
	how := "none"
	for _, s := range found {
		switch {
		case last(s.Key) == "verify" && s.Value == "verify_peer":
			how = "peer"
		case last(s.Key) == "verify" && s.Value != "verify_none":
			return s.Value // which is refused
		case s.Value == "true" && how == "peer":
			how = "require"
		}
	}
	return how
}

// gossipPort is where the nodes of a cluster that names only hosts are found.
const gossipPort = "7946"

// seeds makes gossip addresses of RabbitMQ's names of nodes: rabbit@host.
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

// expect: a cluster whose nodes are named has that many.
func expect(found []conf.Setting) string {
	if strings.HasPrefix(found[0].Key, "cluster_formation.classic_config.") {
		return strconv.Itoa(len(found))
	}
	return found[0].Value
}

// diskFree: a multiple of the memory is known by its decimal point.
func diskFree(found []conf.Setting) string {
	s := found[0]
	if strings.HasSuffix(s.Key, ".relative") && !strings.Contains(s.Value, ".") {
		return s.Value + ".0"
	}
	return s.Value
}
