// Package management implements RabbitMQ's HTTP API: its paths, JSON, status codes and error texts.
//
// It reaches the rest of the broker only through the interfaces in Config, and knows nothing about
// sockets or replication. Every route declares the access level that its caller needs. Requests that
// arrive through the Operator handler have full access.
package management

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management/audit"
	"github.com/warrenmq/warren/broker/policy"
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

// Server answers HTTP requests under /api.
type Server struct {
	cfg       Config
	logger    *slog.Logger
	router    router
	served    []route
	index     queueIndex
	snapshots snapshotCache
	streams   atomic.Int32 // of events
	refusals  auth.Refusals

	changes   auditLog // by operators
	byClients auditLog
	ofClients *slog.Logger // their lines
}

// route is a method of a pattern, and the right that it needs.
type route struct {
	method, pattern string
	need            accessLevel
}

// New makes a Server.
func New(cfg Config) (*Server, error) {
	if cfg.Dialer == nil {
		cfg.Dialer = cfg.Door
	}
	if cfg.Definitions == nil || cfg.Access == nil || cfg.Queues == nil || cfg.Clients == nil || cfg.Nodes == nil || cfg.Replicas == nil || cfg.Balancer == nil ||
		cfg.Dialer == nil || cfg.Messages == nil || cfg.Health == nil || cfg.Authenticator == nil || cfg.Observer == nil || cfg.Local == nil {
		return nil, errors.New("management: Config requires Definitions, Access, Queues, Clients, Nodes, Replicas, Balancer, Dialer, Messages, Health, Authenticator, Observer and Local")
	}
	cfg.Version = cmp.Or(cfg.Version, "dev")
	cfg.RabbitMQVersion = cmp.Or(cfg.RabbitMQVersion, RabbitMQVersion)
	cfg.ClusterName = cmp.Or(cfg.ClusterName, "warren")
	cfg.DefaultQueueType = cmp.Or(cfg.DefaultQueueType, "classic")
	cfg.MaxBodyBytes = cmp.Or(cfg.MaxBodyBytes, maxBodyBytes)
	cfg.Timeout = cmp.Or(cfg.Timeout, 10*time.Second)
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	if cfg.ClusterTags == nil {
		cfg.ClusterTags = map[string]string{} // {} in JSON
	}
	if cfg.NodeTags == nil {
		cfg.NodeTags = map[string]string{}
	}
	if cfg.Attempts == nil {
		cfg.Attempts = new(auth.Attempts)
	}
	s := &Server{cfg: cfg, logger: cfg.Logger, ofClients: cfg.Logger.With("category", "definitions")}
	s.routes()
	return s, nil
}

// ServeHTTP handles a request within Config.Timeout. Event streams, backups and restores have no time limit.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == eventsPath || strings.TrimSuffix(r.URL.Path, "/") == backupPath || r.URL.Path == restoreMessagesPath {
		s.router.ServeHTTP(w, r)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), s.cfg.Timeout)
	defer cancel()
	r = r.WithContext(ctx)
	r.Body = http.MaxBytesReader(w, r.Body, s.bodyLimit(r))
	s.router.ServeHTTP(w, r)
}

// apply carries out a change of the definitions and answers the request if that fails. Something may
// have changed then, too, as a queue is defined that is not ready yet.
func (s *Server) apply(w http.ResponseWriter, r *http.Request, c topology.Command) (topology.Result, bool) {
	result, err := s.cfg.Definitions.Apply(r.Context(), c)
	if errors.Is(err, policy.ErrPending) { // the change is stored, but the caller audits only a success
		what, attrs := audit.Command(c)
		s.audit(r, what, attrs...)
	}
	if err != nil {
		failed(w, err)
	}
	return result, err == nil
}

// hasVHost says whether a vhost exists.
func (s *Server) hasVHost(name string) (ok bool) {
	s.cfg.Definitions.View(func(t *topology.Topology) { ok = t.VHost(name) != nil })
	return ok
}
