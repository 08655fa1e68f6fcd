package management

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/direct"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/messages"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/internal/broker/removal"
	"github.com/warrenmq/warren/internal/moveplan"
	"github.com/warrenmq/warren/internal/standby"
)

// Definitions holds the cluster's virtual hosts, exchanges, queues and bindings. It is shared with broker/core.
type Definitions interface {
	View(func(*topology.Topology))
	Apply(ctx context.Context, c topology.Command) (topology.Result, error)
	// Current is a read barrier. If a change was visible on any node before the call, View and Access include it once Current returns. It
	// fails if no majority is available.
	Current(ctx context.Context) error
}

// Access holds the cluster's users and permissions. When a method returns, its change is visible on every live node.
type Access interface {
	Users() []auth.User
	User(name string) (auth.User, bool)
	// PutUser creates or replaces a user. It keeps the user's limits.
	PutUser(ctx context.Context, u auth.User) error
	DeleteUser(ctx context.Context, name string) error

	Permissions() []auth.Permission
	SetPermission(ctx context.Context, p auth.Permission) error
	ClearPermission(ctx context.Context, user, vhost string) error

	TopicPermissions() []auth.TopicPermission
	SetTopicPermission(ctx context.Context, p auth.TopicPermission) error
	// ClearTopicPermission removes a user's topic permission for an exchange, or for all exchanges of the vhost if exchange is "".
	ClearTopicPermission(ctx context.Context, user, vhost, exchange string) error

	UserLimits(user string) map[string]int64
	SetUserLimits(ctx context.Context, user string, limits map[string]int64) error
}

// Authenticator verifies credentials. Package broker/auth implements it.
type Authenticator interface {
	LoginPassword(ctx context.Context, user, password string, peer net.Addr) (*auth.Identity, error)
}

// Queues gives access to every queue in the cluster, regardless of which node is the queue's leader.
type Queues interface {
	// Place returns the nodes of a queue's leader and replicas as this node knows them, without querying other nodes.
	Place(q *topology.Queue) Place
	core.QueueAdmin
}

// Clients gives access to the connections of all nodes.
type Clients interface {
	// AskAll sends a query to Server.Answer on every node, including this one, and returns the responses.
	AskAll(ctx context.Context, question []byte) [][]byte
	// CloseConnection closes the named connection and reports whether it existed.
	CloseConnection(ctx context.Context, name, reason string) bool
}

// Nodes describes and changes the cluster's membership.
type Nodes interface {
	Self() string
	Names() []string // all nodes, including those that are down
	// Groups returns the current and desired placement of each queue group.
	Groups() []GroupPlan
	// ClusterID returns the cluster's unique ID.
	ClusterID() string
	// Maintain puts any node into maintenance mode (drained) or takes it out, and waits until that is complete.
	Maintain(ctx context.Context, node string, drained bool) error
	// ForgetNode removes a node from the cluster. Without force, it may fail with ErrNodeRunning or ErrNeeded.
	ForgetNode(ctx context.Context, node string, force bool) error
}

// Dialer opens in-process clients, which publish and get messages with the API caller's permissions. See direct.Dialer.
type Dialer interface {
	Open(ctx context.Context, id *auth.Identity, from, vhost string) (*direct.Client, error)
}

// Messages gives access to the stored messages of every queue.
type Messages interface {
	Schedules
	// Browse reads messages without changing their state. filter selects the messages, in the encoding that MatchMessages accepts.
	Browse(ctx context.Context, id queue.ID, b leader.Browse, filter string) (leader.BrowsePage, error)
	// Operate deletes or moves messages. It skips unacknowledged ones.
	Operate(ctx context.Context, id queue.ID, o leader.Operation) (leader.Operated, error)
}

// Schedules gives access to the scheduled messages of queues and delayed message exchanges.
type Schedules interface {
	ListScheduled(ctx context.Context, id queue.ID, q leader.ScheduleQuery) (leader.SchedulePage, error)
	// ChangeScheduled returns the number of messages canceled or rescheduled. The number is valid even with an error.
	ChangeScheduled(ctx context.Context, id queue.ID, c leader.ScheduleChange) (uint64, error)
}

// MQTT gives the API access to retained messages and MQTT sessions. If Store is nil, the MQTT routes are not served.
type MQTT struct {
	Store mqttstate.Store
	// Exchange and RoutingKey map a topic to the names used in permission checks, as for an MQTT client.
	Exchange   string
	RoutingKey func(topic string) string
	// Flows reads the QoS 2 state stored in the queue groups. It is required if the cluster can reach level 4.
	Flows mqttstate.FlowStore
}

// RabbitMQVersion is the RabbitMQ release that Warren reports to clients.
const RabbitMQVersion = "4.2.0"

// Config holds a Server's dependencies and settings. Fields without a default are required.
type Config struct {
	Definitions Definitions
	Access      Access
	Queues      Queues
	Clients     Clients
	Nodes       Nodes
	Replicas    Replicas
	Balancer    Balancer
	Dialer      Dialer
	Messages    Messages
	Health      func() Health
	Observer    Observer
	Local       Local
	Retirements Retirements      // optional
	MQTT        MQTT             // optional
	Streams     Streams          // optional
	Capture     CaptureFunc      // for backups; optional
	Cut         CutFunc          // used instead of Capture to back up several queues at the same instant; optional
	Restore     *restore.Service // optional
	Firehose    Firehose         // optional
	Removals    *removal.Record  // this node's record of recent removals; optional
	// ExportedReplicas returns a function for one export, which gives a queue's replica count, or 0 if it has none. An ordinary export
	// omits a count that the cluster's default implies. ExportedReplicas is optional.
	ExportedReplicas func() func(*topology.Topology, *topology.Queue) (count int, implied bool)
	// Unreplicated serves the backups of a fenced cluster's unreplicated messages. It is optional.
	Unreplicated UnreplicatedFunc
	// Engines returns this node's running engines by group, for message searches. It is optional.
	Engines func() map[uint64]*leader.Engine
	// Restarted is set if this node has run before. Searches then report that it has lost its earlier record of removals.
	Restarted bool
	// ForgetReplaced removes a node's earlier data directories from the cluster, and returns their number. Without force, it may fail with
	// ErrNeeded. It is optional.
	ForgetReplaced func(ctx context.Context, node string, force bool) (int, error)

	// AwaitDeletions runs before each request. It waits until the definitions omit the temporary queues that clients have deleted. It is
	// optional.
	AwaitDeletions func(context.Context)
	// Closed returns the reason why the cluster refuses changes, such as being a standby, or "". The listed users may still be changed.
	// It is optional.
	Closed func() (reason string, localUsers []string)
	// Workers returns the supervisor of shovels and federation links, or nil while the node starts. It is optional.
	Workers func() *worker.Supervisor

	// StandbyOperator and StandbyLink serve the routes of the warm standby. They are optional.
	StandbyOperator standby.Operator
	StandbyLink     standby.Link
	// Moves moves queues between queue groups. It is optional.
	Moves moveplan.Operator

	Authenticator Authenticator
	// Penalty delays the response to a failed login. It is optional.
	Penalty func(http.ResponseWriter, *http.Request)
	Login   Login
	Restrictions
	Attempts  *auth.Attempts    // this node's login counters for all protocols; if nil, only HTTP logins are counted
	Passwords auth.PasswordRule // validates and hashes new passwords
	Settings  []Setting         // the settings that this node was started with

	// Core is the optional configuration for declaring, binding, purging and deleting through package core. The Server fills in its
	// Definitions, ReviseQueues, CallTimeout and Logger fields.
	Core core.Config
	// Door is used if Dialer is nil.
	//
	// Deprecated: Use Dialer.
	Door Dialer

	// DefaultQueueType applies to new virtual hosts that do not specify their own. If empty, "classic" is used.
	DefaultQueueType string
	// ReviseQueues lets a PUT change the arguments of an existing queue. See topology.Revise.
	ReviseQueues bool

	ClusterTags    map[string]string // used unless the global parameter cluster_tags is set
	NodeTags       map[string]string
	MaxBodyBytes   int64         // size limit of a request body; default 20 MB
	SessionTimeout time.Duration // time until the management UI logs a user out; 0 means never

	Version         string        // Warren's version; default "dev"
	RabbitMQVersion string        // the version reported to clients; default "4.2.0"
	ClusterName     string        // default "warren"
	Timeout         time.Duration // time limit of a request; default 10 s
	MaxEventStreams int           // lowers the limit of 100 event streams, each of which occupies a connection
	Logger          *slog.Logger  // default slog.Default()
}

// MatchMessages decodes the filter that is passed to Messages.Browse.
func MatchMessages(filter string) (func(*queue.Message) bool, error) { return messages.Match(filter) }

// CaptureFunc takes a snapshot of replicated queues. The snapshot includes everything confirmed before the call. The returned Capture is
// valid until ctx is done.
type CaptureFunc func(ctx context.Context, queues []*topology.Queue) (Capture, error)

// CutFunc takes a snapshot of all queues at the same instant. expected lists the queues known in advance, and view returns the final list.
// view may be called several times, and the snapshot's instant falls within its last call.
type CutFunc func(ctx context.Context, expected []*topology.Queue, view ViewFunc) (Capture, error)

// ViewFunc reads the current definitions, and returns the queues to back up. The broker's clients are paused while it runs.
type ViewFunc func(ctx context.Context) ([]*topology.Queue, error)

// Capture is a point-in-time copy of queues.
type Capture interface {
	// Size returns the number of messages and the approximate size of their bodies.
	Size() (messages, bytes uint64)
	// Read emits the backup records of each queue. A queue that is not in the snapshot is emitted as empty.
	Read(queues []*topology.Queue, emit func(backup.Record) error) error
	Close()
}

// Restrictions disables parts of the HTTP API for network clients. The control socket is exempt.
type Restrictions struct {
	OperatorPolicies bool // forbids reading or changing individual operator policies
	Replicas         bool // forbids adding and removing replicas
	Passwords        bool // accepts only tokens as credentials
}

// operatorPolicies returns the reason for refusing the operator policy routes, or "".
func (x *Restrictions) operatorPolicies() string {
	if !x.OperatorPolicies {
		return ""
	}
	return "Broker settings disallow editing of operator policies."
}

// replicas returns the reason for refusing replica changes, or "".
func (x *Restrictions) replicas() string {
	if !x.Replicas {
		return ""
	}
	return "Broker settings disallow quorum queue replica operations."
}
