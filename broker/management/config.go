package management

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/direct"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/messages"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/worker"
)

// Definitions are the cluster's vhosts, exchanges, queues and bindings. They are
// broker/core's.
type Definitions interface {
	View(func(*topology.Topology))
	Apply(ctx context.Context, c topology.Command) (topology.Result, error)
	// Current makes View, and Access, show all that any node has shown before. It fails without a majority.
	Current(ctx context.Context) error
}

// Access is the cluster's users and what they may do. A change is visible on
// every live node when it returns.
type Access interface {
	Users() []auth.User
	User(name string) (auth.User, bool)
	// PutUser makes a user or replaces one, but for its limits.
	PutUser(ctx context.Context, u auth.User) error
	DeleteUser(ctx context.Context, name string) error

	Permissions() []auth.Permission
	SetPermission(ctx context.Context, p auth.Permission) error
	ClearPermission(ctx context.Context, user, vhost string) error

	TopicPermissions() []auth.TopicPermission
	SetTopicPermission(ctx context.Context, p auth.TopicPermission) error
	// ClearTopicPermission is for all exchanges of the vhost when exchange is "".
	ClearTopicPermission(ctx context.Context, user, vhost, exchange string) error

	UserLimits(user string) map[string]int64
	SetUserLimits(ctx context.Context, user string, limits map[string]int64) error
}

// Authenticator says who users are. It is broker/auth's.
type Authenticator interface {
	LoginPassword(ctx context.Context, user, password string, peer net.Addr) (*auth.Identity, error)
}

// Queues are all queues of the cluster, wherever they are led.
type Queues interface {
	// Place is what this node knows; it asks nobody.
	Place(q *topology.Queue) Place
	core.QueueAdmin
}

// Clients are the connections of all nodes.
type Clients interface {
	// AskAll puts a question to the Servers of all nodes, this one's included, and returns what
	// they answer (Answer).
	AskAll(ctx context.Context, question []byte) [][]byte
	// CloseConnection tells whether there was one of that name.
	CloseConnection(ctx context.Context, name, reason string) bool
}

// Nodes are the nodes of the cluster.
type Nodes interface {
	Self() string
	Names() []string // all of them, also those that do not run
	// Groups are the queue groups, and what shall be of them.
	Groups() []GroupPlan
	// ClusterID is what tells the cluster from any other.
	ClusterID() string
	// Maintain drains a node, whichever it is, or revives it, and returns when that is done.
	Maintain(ctx context.Context, node string, drained bool) error
	// ForgetNode removes a node from the cluster: ErrRuns, or ErrNeeded, unless it is forced.
	ForgetNode(ctx context.Context, node string, force bool) error
}

// Dialer opens the in-process clients that publish and get messages with a caller's permissions. See direct.Dialer.
type Dialer interface {
	Open(ctx context.Context, id *auth.Identity, from, vhost string) (*direct.Client, error)
}

// Messages are those of all queues, in their places.
type Messages interface {
	Schedules
	// Browse looks at messages; nothing becomes of them. filter is for MatchMessages.
	Browse(ctx context.Context, id queue.ID, b leader.Browse, filter string) (leader.Sight, error)
	// Operate drops or moves messages that nobody holds.
	Operate(ctx context.Context, id queue.ID, o leader.Operation) (leader.Operated, error)
}

// Schedules are the messages that wait for their due time, in a queue or in a delayed message exchange.
type Schedules interface {
	ListScheduled(ctx context.Context, id queue.ID, q leader.ScheduleQuery) (leader.SchedulePage, error)
	// ChangeScheduled returns how many messages it canceled or rescheduled, also with an error.
	ChangeScheduled(ctx context.Context, id queue.ID, c leader.ScheduleChange) (uint64, error)
}

// MQTT gives the API access to retained messages and MQTT sessions. Without a Store, their routes do not exist.
type MQTT struct {
	Store mqttstate.Store
	// Exchange and RoutingKey say which permissions apply to a topic. They are the same as for an MQTT client.
	Exchange   string
	RoutingKey func(topic string) string
}

// RabbitMQVersion is the release that Warren is like, for those that look for one.
const RabbitMQVersion = "4.2.0"

// Config is what a Server works with. Fields without a default are required.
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
	Health      func() Health // of this node
	Observer    Observer      // of what it serves
	Local       Local
	MQTT        MQTT             // optional
	Capture     CaptureFunc      // for backups; optional
	Cut         CutFunc          // replaces Capture for backups of several queues; optional
	Restore     *restore.Service // optional
	Firehose    Firehose         // optional
	// Workers returns the supervisor of shovels and federation links, or nil while the node starts. It is optional.
	Workers func() *worker.Supervisor

	Authenticator Authenticator
	// Penalty takes the time that a refused login costs, before it is answered; nil: none.
	Penalty func(http.ResponseWriter, *http.Request)
	Login   Login
	Restrictions
	Attempts  *auth.Attempts    // to log in on this node, here and elsewhere; nil: only here
	Passwords auth.PasswordRule // of new ones
	Settings  []Setting         // that this node was started with

	// Core configures the rules for declaring, binding, purging and deleting, and is optional. The Server sets
	// its Definitions, ReviseQueues, CallTimeout and Logger.
	Core core.Config
	// Door is used if Dialer is nil.
	//
	// Deprecated: Use Dialer.
	Door Dialer

	// DefaultQueueType is that of queues in virtual hosts that are made without one: "classic".
	DefaultQueueType string
	// ReviseQueues lets a PUT change the arguments of the queue that is there, as topology.Revise says.
	ReviseQueues bool

	ClusterTags    map[string]string // until the global parameter says others
	NodeTags       map[string]string
	MaxBodyBytes   int64         // of a request: 20 MB
	SessionTimeout time.Duration // after which the page forgets who has logged in; 0: it does not

	Version         string        // Warren's: "dev"
	RabbitMQVersion string        // that clients compare with: "4.2.0"
	ClusterName     string        // "warren"
	Timeout         time.Duration // of one request: 10 s
	Logger          *slog.Logger  // slog.Default()
}

// MatchMessages decodes the filter that is passed to Messages.Browse.
func MatchMessages(filter string) (func(*queue.Message) bool, error) { return messages.Match(filter) }
