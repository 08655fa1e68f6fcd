package node

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"regexp"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/auth/ldap"
	"github.com/warrenmq/warren/broker/auth/oauth2"
	"github.com/warrenmq/warren/broker/auth/remote"
	"github.com/warrenmq/warren/broker/connection"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/stall"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/control"
)

// Config is what a node is told. Zero values of all but Name and DataDir are
// replaced by the defaults named with them.
type Config struct {
	Name    string
	DataDir string
	PIDFile string // has the process's number while the node runs; "": none
	Version string

	Management     Management     // none without an address
	Listen         string         // AMQP clients: ":5672"; several with commas between, or Nowhere
	TLSListen      string         // AMQP clients with TLS: "" for none, or as Listen
	TLS            tlsfiles.Files // for TLSListen
	Gossip         string         // "127.0.0.1:7946"
	Peer           string         // gRPC between nodes: "127.0.0.1:7947"
	Advertise      string         // host that other nodes reach this one at: found from Gossip
	Seeds          []string       // host:port of gossip, DNS names, or file:/path
	Expect         int            // nodes that form the cluster together; 0: only ever join one
	Secret         string         // of the cluster; "": loopback only
	PeerFiles      security.Files // this node's own certificate for the others; empty: one is made from Secret
	Zone           string
	LoopbackUsers  []string // nil: guest; empty: none
	Product        string   // what connection.start says: "RabbitMQ"
	ProductVersion string   // likewise: "4.2.0"
	ClusterName    string   // likewise: "warren"

	Protocols Protocols // STOMP, MQTT and WebSocket
	XMPP      XMPP

	Auth      Auth
	First     First
	NewVHosts NewVHosts
	// Definitions reads those that are imported before clients are served, once a cluster
	// and again when they have changed. Nil: there are none.
	Definitions func(ctx context.Context) ([]Definitions, error)

	// What clients may have; zero values are the defaults of broker/core and broker/protocol/amqp091.
	ChannelMax      uint16
	FrameMax        uint32
	Heartbeat       time.Duration
	MaxConnections  int
	MaxChannels     int
	MaxConsumers    int
	MaxMessageBytes uint64
	Prefetch        int
	ConsumerTimeout time.Duration

	// For AMQP 1.0 clients; zero values are the defaults of broker/protocol/amqp10.
	MaxSessions     int // of one connection
	MaxLinks        int // of one session
	ForbidAddressV1 bool

	// Events configures the event exchange and the message interceptors.
	Events Events
	// RelaxedRedeclare lets clients declare a classic queue that is a quorum queue by now.
	RelaxedRedeclare bool
	// ReviseQueues lets a declaration change a queue that is there, where that can be.
	ReviseQueues bool
	// PredeclaredShovels makes shovels wait for missing queues instead of declaring them, unless their definition says otherwise.
	PredeclaredShovels bool

	Sockets Sockets // of AMQP clients

	// Before clients are logged in, likewise.
	HandshakeTimeout time.Duration
	TLSTimeout       time.Duration
	InitialFrameMax  uint32

	// LeaderLocator says where queues are led whose arguments and policies do not:
	// "client-local", or "balanced".
	LeaderLocator string

	// ReplicateTransient gives replicas to queues that are neither durable nor exclusive, too, if
	// they are declared through this node: they outlive it, and restarts of the cluster.
	ReplicateTransient bool

	// ClusterLimits bound the virtual hosts, queues and exchanges of the cluster; the
	// same on all nodes.
	ClusterLimits topology.Limits

	// CountReturns lets every return count against delivery limits, as RabbitMQ did
	// before 4.3; the same on all nodes.
	CountReturns bool

	// Queue groups: cluster/meta's defaults. They count on the node that leads the meta
	// group, so they should be the same on all.
	GroupsPerNode int           // that a node brings
	Replicas      int           // of a group
	RebuildAfter  time.Duration // of a node that is down, whose replicas are then made elsewhere; negative: never
	ForgetAfter   time.Duration // of a node that is down, which is then forgotten; 0: never
	MetaVoters    int           // nodes that vote on the cluster's definitions

	// Memory and disk: cluster/alarm's defaults. MemoryLimit hears the watermark in
	// bytes; it may be nil.
	MemoryTotal   uint64 // what the node may use; 0: found
	Watermark     alarm.Limit
	DiskFreeLimit alarm.Limit
	MemoryLimit   func(bytes uint64)

	// StallTimeout is how long the disk may stall before the node exits: 60 s. Leadership moves away after 1 s.
	StallTimeout time.Duration

	// CacheBytes of the log are in memory: 48 MiB.
	CacheBytes int64

	// UnconfirmedBytes bounds what this node has under way to the leader of one queue group: 16 MiB.
	// At the bound publishers wait.
	UnconfirmedBytes int

	// UnfinishedBytes bounds what one connection has sent of messages and transactions that are not complete:
	// a part of what the node may use. A client that sends more loses its connection.
	UnfinishedBytes uint64
	// UnfinishedTotal is the same for all connections: a quarter of what the node may use.
	UnfinishedTotal uint64

	// DeliveryWindow is how many bytes may be on their way to a consumer, until they are written to its socket: 1 MiB.
	// DeliveryBudget is that of all consumers of a connection, as far as each gets a little: 16 MiB.
	DeliveryWindow, DeliveryBudget int64

	// PublishTimeout is how long a message may wait for somebody to lead its queue until its publisher has a
	// basic.nack, if it hears of that: 30 s. Negative: for ever.
	PublishTimeout time.Duration

	// TransientBytes limits the memory for the messages of this node's transient queues. From half of
	// it on, the oldest are spilled to disk. Default: an eighth of the node's memory, at most 64 MiB.
	TransientBytes uint64

	// SnapshotRate bounds the bytes a second of snapshots that this node sends to others,
	// all together: 128 MiB.
	SnapshotRate int64

	// ScrubRate bounds the bytes a second of the log that are read to find damage before it
	// matters: 4 MiB; negative: none.
	ScrubRate int64

	// Prometheus and probes over HTTP, and over HTTPS with MetricsFiles, or without a certificate
	// there with that of TLS; "": nobody listens.
	Metrics, MetricsTLS string
	MetricsFiles        tlsfiles.Files
	MetricsPath         string // "/metrics"
	MetricsPerObject    bool   // there, too
	MetricsForUsers     bool   // only those who may monitor see them
	// Traces is the endpoint of a collector that spans of messages go to: "" for none.
	Traces string

	StopTimeout time.Duration // for all of an orderly stop: 18 s

	Logger *slog.Logger
	Log    Log // what Logger writes to; nil: operators cannot get at it
	// ConfigFiles are those that the settings come from.
	ConfigFiles []string
	// Settings are what the node was told and by whom, for operators; there are no secrets in them.
	Settings []control.Setting
	// Origins lets Check and Validate name a setting the way the operator wrote it. It is indexed by flag
	// name. A setting without an entry is named by its flag.
	Origins map[string]Origin

	World World
}

// Auth says how clients log in. Zero values are broker/auth's defaults.
type Auth struct {
	Mechanisms    []string
	Backends      []Step // nil: Internal alone
	APIBackends   []Step // for the HTTP API; nil: Backends
	Cache         Cache
	OAuth2        oauth2.Config
	ProviderTLS   map[string]tlsfiles.Client // how its providers are reached, by their names
	HTTP          remote.Config
	HTTPService   Service
	LDAP          ldap.Config
	LDAPTLS       tlsfiles.Client // how its servers are reached, where that is with TLS
	AnonymousUser string
	CertLogin     auth.CertLogin
	Passwords     auth.PasswordRule // of new ones
	TrackSources  bool              // counts attempts to log in by where they come from, too

	// Limits before login. Zero values are the defaults of broker/listener.
	MaxHandshakes           int
	MaxHandshakesPerAddress int
	Proxy                   connection.ProxyProtocol
}

// Nowhere is the address of a node that AMQP clients only reach with TLS.
const Nowhere = "none"

// World is all that a node touches outside its process; a simulation brings its
// own. Zero values are the real ones.
type World struct {
	// Identity opens the data directory.
	Identity func(dir, name string) (Identity, error)
	FS       log.FS
	Segments int64 // bytes of a segment of the shared log; 0: its default
	Listen   func(addr string) (net.Listener, error)
	Dial     func(ctx context.Context, addr string) (net.Conn, error)
	Gossip   memberlist.Transport // nil: sockets
	// MetaStores, Stable and Snapshots hold what Raft keeps beside the shared log.
	MetaStores func(dir string) (meta.Stores, io.Closer, error)
	Stable     func(path string, stall time.Duration) (Stable, error)
	Snapshots  func(dir string, group uint64) (raft.SnapshotStore, error)
	// DropSnapshots makes void what Snapshots keeps of a group.
	DropSnapshots  func(dir string, group uint64) error
	SnapshotLimits group.SnapshotLimits // zero: its defaults
	// Resources measure memory, and the disks of the folders that the node writes to.
	Resources func(folders ...string) alarm.Resources
	// WallClock reads the machine's wall clock.
	WallClock func() time.Time
	// Ready hears that the node serves.
	Ready func(*Node)
	// NoControl leaves out the control socket.
	NoControl bool

	JoinTimeout time.Duration // after join_cluster; 0: a minute
}

// Identity is a held data directory's say on who the node is.
type Identity interface {
	Incarnation() string
	Epoch() uint64
	Close() error
}

// Stable holds votes and terms of the queue groups.
type Stable interface {
	Group(id uint64) raft.StableStore
	Close() error
}

func (c Config) withDefaults() Config {
	text := func(field *string, value string) {
		if *field == "" {
			*field = value
		}
	}
	text(&c.Version, "dev")
	text(&c.Listen, ":5672")
	text(&c.Gossip, "127.0.0.1:7946")
	text(&c.Peer, "127.0.0.1:7947")
	text(&c.Product, "RabbitMQ")
	text(&c.ProductVersion, "4.2.0")
	text(&c.ClusterName, "warren")
	c.First, c.Protocols = c.First.withDefaults(), c.Protocols.withDefaults()
	if c.LoopbackUsers == nil {
		c.LoopbackUsers = auth.DefaultLoopbackUsers()
	}
	if c.StallTimeout == 0 {
		c.StallTimeout = stall.DefaultTimeout
	}
	if c.StopTimeout == 0 {
		c.StopTimeout = 18 * time.Second
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	c.World = c.World.withDefaults()
	return c
}

// nodeNames are names of hosts, also after something@ as RabbitMQ has them: a node's name
// appears in addresses, certificates and log lines.
var nodeNames = regexp.MustCompile(`^([A-Za-z0-9._-]+@)?[A-Za-z0-9._-]+$`)

// Validate reports what is missing or cannot work.
func (c Config) Validate() error {
	switch {
	case c.Name == "":
		return errors.New("the node name is empty; set it with --name")
	case !nodeNames.MatchString(c.Name) || len(c.Name) > 128:
		return c.invalid("name", "%q is not a valid node name; use up to 128 letters, digits, dots, hyphens and underscores, optionally in the form rabbit@host", c.Name)
	case c.DataDir == "":
		return errors.New("the data directory is not set; set it with --data")
	case c.Listen == Nowhere && c.TLSListen == "":
		return c.invalid("listen", "the node has no AMQP listener; set an address, or add a TLS listener with listeners.ssl.default or --tls-listen")
	case c.Traces != "" && badEndpoint(c.Traces) != nil:
		return c.invalid("traces", "%w", badEndpoint(c.Traces))
	case c.Expect < 0:
		return c.invalid("expect", "%d is negative; use the number of nodes that form the cluster", c.Expect)
	case c.Expect == 0 && len(c.Seeds) == 0:
		return c.invalid("expect", "with 0, the node only joins an existing cluster and needs seeds; set seeds to the gossip addresses of that cluster")
	case c.Expect > 1 && len(c.Seeds) == 0:
		return c.invalid("expect", "a cluster of %d nodes needs seeds; set seeds to the gossip addresses of the other nodes", c.Expect)
	}
	return c.Auth.Validate()
}
