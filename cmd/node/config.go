package node

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/auth/ldap"
	"github.com/warrenmq/warren/broker/auth/oauth2"
	"github.com/warrenmq/warren/broker/auth/remote"
	"github.com/warrenmq/warren/broker/connection"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/stall"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/logs"
	"github.com/warrenmq/warren/internal/defaults"
	"github.com/warrenmq/warren/internal/objectstore"
)

// Config holds a node's settings. Name and DataDir are required. The other fields have a usable zero value, which is not always the default
// of `warren server`: for example, it turns off packing, balancing, anonymous logins and the HTTP listeners. To start from the server's
// defaults, call Defaults in package cmd/config.
type Config struct {
	Name    string
	DataDir string
	PIDFile string // file that holds the process ID while the node runs; "" disables the file
	Version string

	Management     Management     // disabled without an address
	Listen         string         // comma-separated AMQP addresses, or Nowhere; default: ":5672"
	TLSListen      string         // comma-separated addresses for AMQP over TLS; "" disables the listener
	TLS            tlsfiles.Files // certificate files for TLSListen
	Gossip         string         // default: "127.0.0.1:7946"
	Peer           string         // gRPC address for other nodes; default: "127.0.0.1:7947"
	Advertise      string         // host that other nodes use to reach this node; default: derived from Gossip
	Seeds          []string       // gossip addresses (host:port), DNS names, or file:/path
	Expect         int            // number of nodes that form the cluster; if 0, the node only joins an existing cluster
	Secret         string         // cluster secret; if empty, cluster ports must be on loopback
	PeerFiles      security.Files // certificate for cluster connections; default: derived from Secret
	Zone           string
	LoopbackUsers  []string // users who may connect only from loopback; nil means "guest"
	Product        string   // sent in connection.start; default: "RabbitMQ"
	ProductVersion string   // sent in connection.start; default: "4.2.0"
	ClusterName    string   // sent in connection.start; default: "warren"

	// SecondarySecret is also accepted from other nodes, while the cluster secret is being changed.
	SecondarySecret string

	Protocols Protocols // STOMP, MQTT and WebSocket
	XMPP      XMPP

	Auth      Auth
	First     First
	NewVHosts NewVHosts
	// Definitions, if set, returns the definitions files to import before the node serves clients. The files are imported once per cluster,
	// and again if they change.
	Definitions func(ctx context.Context) ([]Definitions, error)
	// DefinitionsOptional lets the node start even if the import of Definitions fails. The node then logs the error.
	DefinitionsOptional bool

	// Client limits. Zero values select the defaults of broker/core and broker/protocol/amqp091.
	ChannelMax      uint16
	FrameMax        uint32
	Heartbeat       time.Duration
	MaxConnections  int
	MaxChannels     int
	MaxConsumers    int
	MaxMessageBytes uint64
	Prefetch        int
	ConsumerTimeout time.Duration
	// ConsumerTimeoutAction is "cancel", "close" or empty; see core.Config.
	ConsumerTimeoutAction string

	// Limits for AMQP 1.0 clients. Zero values select the defaults of broker/protocol/amqp10.
	MaxSessions     int // per connection
	MaxLinks        int // per session
	ForbidAddressV1 bool

	// Events configures the event exchange and the message interceptors.
	Events Events
	// RelaxedRedeclare lets clients redeclare an existing quorum queue as a classic queue.
	RelaxedRedeclare bool
	// ReviseQueues lets clients update an existing queue by redeclaring it with different arguments, where the change is possible.
	ReviseQueues bool
	// PredeclaredShovels makes shovels wait for missing queues instead of declaring them. A shovel's definition can override this setting.
	PredeclaredShovels bool

	Sockets Sockets // socket options for AMQP clients

	// Limits that apply before login.
	HandshakeTimeout time.Duration
	TLSTimeout       time.Duration
	InitialFrameMax  uint32

	// LeaderLocator is the default queue leader locator: "client-local" or "balanced".
	LeaderLocator string

	// ReplicateTransient enables replication for non-durable, non-exclusive queues declared through this node. Such queues then survive
	// both a cluster restart and the loss of this node.
	ReplicateTransient bool

	// ClusterLimits limits the number of virtual hosts, queues and exchanges. It must be the same on all nodes.
	ClusterLimits topology.Limits

	// CountReturns counts every requeue against the delivery limit, as RabbitMQ did before 4.3. It must be the same on
	// all nodes.
	CountReturns bool

	// Queue group settings. Zero values select the defaults of cluster/meta. Only the meta leader's values take effect, so all nodes should
	// use the same values.
	GroupsPerNode int           // number of queue groups created for each node
	Replicas      int           // replicas per group
	RebuildAfter  time.Duration // downtime after which a node's replicas are rebuilt elsewhere; negative: never
	ForgetAfter   time.Duration // downtime after which a node is removed from the cluster; 0: never
	MetaVoters    int           // maximum number of voters in the meta group

	// QueuesPerGroup is the number of queues at which a group is full. If it is 0, new queues are spread over the groups instead of packed.
	QueuesPerGroup int
	BalanceQueues  bool // move queues off busy groups and nodes

	// Memory and disk limits. Zero values select the defaults of cluster/alarm. MemoryLimit, if set, is called with the watermark in bytes.
	MemoryTotal   uint64 // memory available to the node; detected automatically if 0
	Watermark     alarm.Limit
	DiskFreeLimit alarm.Limit
	MemoryLimit   func(bytes uint64)
	// MemoryTarget, if set, is called with the memory use for the garbage collector to stay below; see alarm.Config.
	MemoryTarget func(bytes uint64)

	// StallTimeout is how long the disk may stall before the node exits. Default: 60 s. Independently of this setting, the node steps down
	// as leader of its groups after a stall of 1 s.
	StallTimeout time.Duration
	// PauseMinority makes the node close and refuse clients while it is cut off from the majority, or while its disk is stalled.
	PauseMinority bool

	// CacheBytes is the size of the log's memory cache. Default: 1/16 of the node's memory, up to 48 MiB.
	CacheBytes int64

	// UnconfirmedBytes limits the bytes in flight from this node to the leader of one queue group. Publishers wait at
	// the limit. Default: 16 MiB.
	UnconfirmedBytes int

	// UnfinishedBytes limits one connection's memory for partial messages and open transactions. A client is disconnected if it exceeds the
	// limit. The default depends on the node's memory.
	UnfinishedBytes uint64
	// UnfinishedTotal limits the memory for partial messages and open transactions across all connections. Publishers wait at the limit.
	// Default: a quarter of the node's memory.
	UnfinishedTotal uint64

	// DeliveryWindow limits the bytes assigned to a consumer but not yet written to its socket. Default: 1 MiB. DeliveryBudget limits the
	// total for all consumers of a connection. Default: 16 MiB. Each consumer gets a minimum window regardless of the budget.
	DeliveryWindow, DeliveryBudget int64

	// PublishTimeout is how long a message may wait while its queue has no leader. On a timeout, a publisher in confirm mode gets a
	// basic.nack. Default: 30 s. A negative value means no limit.
	PublishTimeout time.Duration

	// TransientBytes limits the memory for messages in this node's transient queues. Above half the limit, the oldest messages are spilled
	// to disk. Default: an eighth of the node's memory, at most 64 MiB.
	TransientBytes uint64

	// SnapshotRate limits the total rate at which this node sends snapshots. Default: 128 MiB per second.
	SnapshotRate int64

	// ScrubRate limits the rate of scrubbing, which reads the log to detect corruption early. Default: 4 MiB per second. A negative value
	// disables scrubbing.
	ScrubRate int64

	// StreamLossWait is how long a leader waits before it gives up stream messages that are corrupt on every replica. Default: 1 hour. If it
	// is negative, only an operator gives them up.
	StreamLossWait time.Duration
	// LogLossWait is like StreamLossWait for the messages of a log entry. Default: 1 minute.
	LogLossWait time.Duration

	ObjectStore ObjectStore // holds the older segments of tiered streams

	// Metrics and MetricsTLS are the comma-separated HTTP and HTTPS addresses for Prometheus and health probes. "" disables the listener.
	// HTTPS uses the certificate in MetricsFiles, and falls back to the certificate in the TLS field.
	Metrics, MetricsTLS string
	MetricsFiles        tlsfiles.Files
	MetricsPath         string // default: "/metrics"
	MetricsPerObject    bool   // if set, MetricsPath also serves per-object metrics
	MetricsForUsers     bool   // if set, reading metrics requires a login with monitoring access
	// Traces is the endpoint of an OpenTelemetry collector for message spans; "" disables tracing.
	Traces string
	// TracesHeaders holds the headers for the collector; see tracing.ParseHeaders.
	TracesHeaders string
	// TracesCA is a PEM file that verifies the collector; "" selects the system's CAs.
	TracesCA string

	Certificates Certificates

	Reload Reload // lets start_app apply a changed configuration

	StopTimeout time.Duration // time limit for the whole graceful shutdown; default: 18 s

	openFileLimit uint64     // set by withinFiles if it lowers MaxConnections
	httpConns     httpLimits // set by withinFiles

	Logger *slog.Logger
	Log    Log // lets operators read and control Logger's output; may be nil
	// ConfigFiles lists the configuration files that were read.
	ConfigFiles []string
	// Settings lists the settings and their sources, for operators. It contains no secrets.
	Settings []control.Setting
	// Origins records the name under which the operator specified each setting, so that errors from Check and Validate can use the same
	// name. The key is the flag name, which is also the fallback for a setting without an entry.
	Origins map[string]Origin

	// ClientCertsImplied means that TLS requires client certificates only because that is the default of verify_peer.
	ClientCertsImplied bool
	LinkTLS            LinkTLS

	World World
}

// Auth configures how clients log in. Zero values select the defaults of broker/auth.
type Auth struct {
	Mechanisms    []string
	Backends      []Step // default: only Internal
	APIBackends   []Step // backends for the HTTP API; if nil, Backends is used
	Cache         Cache
	OAuth2        oauth2.Config
	ProviderTLS   map[string]tlsfiles.Client // TLS settings by OAuth 2 provider name
	HTTP          remote.Config
	HTTPService   Service
	LDAP          ldap.Config
	LDAPTLS       tlsfiles.Client // TLS settings for LDAP servers
	AnonymousUser string
	CertLogin     auth.CertLogin
	Passwords     auth.PasswordRule // applies to new passwords
	TrackSources  bool              // also count login attempts by source address

	AnonymousPassword string // see auth.Config

	// Limits on connections that have not logged in yet. Zero values select the defaults of broker/listener.
	MaxHandshakes           int
	MaxHandshakesPerAddress int
	Proxy                   connection.ProxyProtocol
}

// Nowhere is a special listen address that disables the plain TCP listener.
const Nowhere = "none"

// World holds a node's external dependencies, so that a simulation can replace them. Zero values
// select the real implementations.
type World struct {
	// Identity opens the data directory.
	Identity func(dir, name string) (Identity, error)
	FS       log.FS
	Segments int64 // segment size of the shared log, in bytes; 0: the log's default
	Listen   func(addr string) (net.Listener, error)
	// MessageCost, if set, is the time that balancing assumes for each publish and delivery, instead of measuring the groups.
	MessageCost time.Duration
	// Dial opens outgoing connections. If it is set, it also connects to the trace collector, and HTTPS_PROXY does not apply to traces.
	Dial   func(ctx context.Context, addr string) (net.Conn, error)
	Gossip memberlist.Transport // nil: real sockets
	// Resolve looks up the seeds and the node's own host names. If it is nil, the system's resolver does.
	Resolve func(ctx context.Context, host string) ([]netip.Addr, error)
	// MetaStores, Stable and Snapshots open the Raft stores other than the shared log.
	MetaStores func(dir string) (meta.Stores, io.Closer, error)
	Stable     func(path string, stall time.Duration) (Stable, error)
	Snapshots  func(dir string, group uint64) (raft.SnapshotStore, error)
	// DropSnapshots deletes the snapshots of a group.
	DropSnapshots  func(dir string, group uint64) error
	SnapshotLimits group.SnapshotLimits // the zero value selects the defaults of cluster/group
	SegmentLimits  group.SegmentLimits  // when streams move to segment files; the zero value selects the defaults
	ObjectStore    objectstore.Store    // replaces the configured object store
	// Resources measures the node's memory and the free disk space in the given directories.
	Resources func(folders ...string) alarm.Resources
	// WallClock reads the machine's wall clock.
	WallClock func() time.Time
	// Ready is called when the node starts serving clients.
	Ready func(*Node)
	// NoControl disables the control socket.
	NoControl bool

	JoinTimeout time.Duration // time limit for finding the cluster after join_cluster; default: 1 minute

	defaultDial bool // withDefaults has set Dial
}

// Identity is the node identity stored in a data directory. This process must hold the directory's lock.
type Identity interface {
	Incarnation() string
	Epoch() uint64
	Close() error
}

// Stable stores the Raft hard state (terms and votes) of the queue groups.
type Stable interface {
	Group(id uint64) raft.StableStore
	Close() error
}

func (c Config) withDefaults() Config {
	defaults.Set(&c.Version, "dev")
	defaults.Set(&c.Listen, ":5672")
	defaults.Set(&c.Gossip, "127.0.0.1:7946")
	defaults.Set(&c.Peer, "127.0.0.1:7947")
	defaults.Set(&c.Product, "RabbitMQ")
	defaults.Set(&c.ProductVersion, "4.2.0")
	defaults.Set(&c.ClusterName, "warren")
	c.First, c.Protocols = c.First.withDefaults(), c.Protocols.withDefaults()
	defaults.Set(&c.LoopbackUsers, auth.DefaultLoopbackUsers())
	defaults.Set(&c.StallTimeout, stall.DefaultTimeout)
	defaults.Set(&c.StopTimeout, 18*time.Second)
	defaults.Set(&c.Logger, slog.Default())
	defaults.Set(&c.World.Listen, c.listenTCP)
	c.World = c.World.withDefaults()
	return c
}

// nodeNames matches a host name with an optional prefix, as in rabbit@host. The characters are restricted because node
// names appear in addresses, certificates and log lines.
var nodeNames = regexp.MustCompile(`^([A-Za-z0-9._-]+@)?[A-Za-z0-9._-]+$`)

// Validate reports a missing or invalid setting.
func (c Config) Validate() error {
	switch {
	case c.Name == "":
		return errors.New("the node name is empty; set it with --name")
	case !nodeNames.MatchString(c.Name) || len(c.Name) > 128:
		return c.invalid("name", "%q is not a valid node name; "+
			"use up to 128 letters, digits, dots, hyphens and underscores, optionally in the form rabbit@host", c.Name)
	case c.DataDir == "":
		return errors.New("the data directory is not set; set it with --data")
	case c.Listen == Nowhere && c.TLSListen == "":
		return c.invalid("listen", "the node has no AMQP listener; set an address, or add a TLS listener with listeners.ssl.default or --tls-listen")
	case c.Traces != "" && badEndpoint(c.Traces) != nil:
		return c.invalid("traces", "%w", badEndpoint(c.Traces))
	case badHeaders(c.TracesHeaders) != nil:
		return c.invalid("traces-headers", "%w", badHeaders(c.TracesHeaders))
	case c.Expect < 0:
		return c.invalid("expect", "%d is negative; use the number of nodes that form the cluster", c.Expect)
	case c.Expect == 0 && len(c.Seeds) == 0:
		return c.invalid("expect", "with 0, the node only joins an existing cluster and needs seeds; set seeds to the gossip addresses of that cluster")
	case c.Expect > 1 && len(c.Seeds) == 0:
		return c.invalid("expect", "a cluster of %d nodes needs seeds; set seeds to the gossip addresses of the other nodes", c.Expect)
	}
	return cmp.Or(c.Auth.Validate(), c.ValidateObjectStore())
}

// Events configures the event exchange and the message interceptors.
type Events struct {
	VHost        string // the event exchange's virtual host; "" selects the default virtual host
	AMQP10       bool   // whether events are published in AMQP 1.0 format
	Interceptors message.Interceptors
}

func (c *Config) eventVHost() string { return cmp.Or(c.Events.VHost, c.First.vhost().Name) }

// Sockets are the socket options of client connections.
type Sockets listener.SocketOptions

// Log lets operators read and control a node's log. logs.Logs implements it.
type Log interface {
	// SetLevel changes the log level. It rejects an unknown name.
	SetLevel(name string) error
	// Reopen reopens the log file, if any, after external rotation.
	Reopen() error
	// Recent returns the newest lines logged since the given cursor, limited to the given count. It also returns the number of lines ever
	// logged, which is the cursor for the next call.
	Recent(after uint64, most int) (lines []string, ever uint64)
	// Places lists the log's destinations: file names, "<stdout>", "<syslog>" and "<exchange>".
	Places() []string
	// Published returns the lines for topology.LogExchange, or nil if that output is disabled.
	Published() <-chan logs.Line
}

// spillDirectory is the subdirectory of the data directory for spilled transient messages.
const spillDirectory = "transient"

func (c *Config) path(elem ...string) string {
	return filepath.Join(append([]string{c.DataDir}, elem...)...)
}
