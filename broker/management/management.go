// Package management implements RabbitMQ's HTTP API: its paths, JSON, status codes and error texts.
//
// It reaches the rest of the broker only through the interfaces in Config, and knows nothing about sockets or replication. Requests that
// arrive through the Operator handler have full access.
//
// Each resource is a type with its own dependencies and route table. The file wiring.go lists all resources. A route declares its required
// user tag and its virtual host check. Package internal/api enforces both before the handler runs. The file reference.txt has a line of
// documentation for each route.
//
// New resources go under internal/. Move a resource of this package there when you next change it, and keep its released types here as
// aliases.
//
// The OpenAPI document is generated from the routes. For each request, api.Gate checks the login, the tag, the virtual host and the input,
// waits for the read barrier, and calls the handler. Handlers return errors instead of writing them.
//
// A dry run passes the same checks. If its route is api.Sandboxed, the same handler then runs on a Server with stand-ins; see dry_runs.go.
//
// # Locks
//
// targetScanner.mu and queueCensus.mu are taken before meta's state lock, and that lock before queueIndex.mu.
package management

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management/audit"
	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/management/internal/accounts"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/internal/find"
	"github.com/warrenmq/warren/broker/management/internal/links"
	"github.com/warrenmq/warren/broker/management/internal/sse"
	"github.com/warrenmq/warren/broker/management/internal/transfer"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/defaults"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/standby"
)

// Server serves HTTP requests under /api.
type Server struct {
	cfg Config

	// Components that are also used outside their own routes, for example to answer queries from other nodes.
	audit       *auditlog.Log
	gate        *api.Gate
	attempts    *accounts.Attempts
	finder      *find.API
	links       *links.API
	importer    *transfer.Import
	nodeAPI     *nodeAPI
	queueGroups *groupAPI
	rebalancer  *rebalanceAPI
	vhosts      *vhostAPI
	stuck       *stuckAPI
	login       *loginAPI
	queues      *queueAPI
}

// New returns a Server.
func New(cfg Config) (*Server, error) {
	if cfg.Dialer == nil {
		cfg.Dialer = cfg.Door
	}
	if cfg.Definitions == nil || cfg.Access == nil || cfg.Queues == nil || cfg.Clients == nil || cfg.Nodes == nil || cfg.Replicas == nil || cfg.Balancer == nil ||
		cfg.Dialer == nil || cfg.Messages == nil || cfg.Health == nil || cfg.Authenticator == nil || cfg.Observer == nil || cfg.Local == nil {
		return nil, errors.New("management: Config requires Definitions, Access, Queues, Clients, Nodes, Replicas, Balancer, " +
			"Dialer, Messages, Health, Authenticator, Observer and Local")
	}
	cfg.Version = cmp.Or(cfg.Version, "dev")
	cfg.RabbitMQVersion = cmp.Or(cfg.RabbitMQVersion, RabbitMQVersion)
	cfg.ClusterName = cmp.Or(cfg.ClusterName, "warren")
	cfg.DefaultQueueType = cmp.Or(cfg.DefaultQueueType, "classic")
	cfg.MaxBodyBytes = cmp.Or(cfg.MaxBodyBytes, api.DefaultMaxBodyBytes)
	cfg.Timeout = cmp.Or(cfg.Timeout, 10*time.Second)
	defaults.Set(&cfg.Logger, slog.Default())
	defaults.Set(&cfg.ClusterTags, map[string]string{}) // encode as {} instead of null
	defaults.Set(&cfg.NodeTags, map[string]string{})
	defaults.Set(&cfg.Attempts, new(auth.Attempts))
	s := &Server{cfg: cfg}
	if err := s.wire(); err != nil {
		return nil, err
	}
	return s, nil
}

// ServeHTTP handles a request within Config.Timeout. Event streams, backups, restores and the standby link have no time limit. If a
// list fails after its response has begun, ServeHTTP panics with http.ErrAbortHandler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r = dryrun.Begin(w, r) // first, so that every context of the request derives from the marked one
	if r.URL.Path == sse.Path || strings.TrimSuffix(r.URL.Path, "/") == backupPath || r.URL.Path == transfer.RestoreMessagesPath ||
		strings.HasPrefix(r.URL.Path, standby.LinkPath) {
		s.gate.ServeHTTP(w, r)
		return
	}
	ctx, cancel := api.WithTimeLimit(r.Context(), s.cfg.Timeout)
	defer cancel()
	r = r.WithContext(ctx)
	r.Body = http.MaxBytesReader(w, r.Body, s.bodyLimit(r))
	s.gate.ServeHTTP(w, r)
}

// Operator returns the handler for the control socket. Its requests need no credentials and have full access.
func (s *Server) Operator() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller := &api.Caller{From: "control socket", Operator: true}
		if actor := standby.ActorOf(r.Context()); actor.User != "" {
			caller.OnBehalfOf, caller.From = actor.User, actor.From
		}
		s.ServeHTTP(w, r.WithContext(api.WithCaller(r.Context(), caller)))
	})
}

// CaughtUp reports whether a rolling restart or replacement may move on to the next node. This node must be a caught-up voter in all its
// assigned queue groups. Every group must also have a leader, because the next node may hold a leaderless group's last copy.
func (s *Server) CaughtUp(ctx context.Context) bool { return s.queueGroups.caughtUp(ctx) }

// Monitors wraps h so that it requires the monitoring tag.
func (s *Server) Monitors(h http.Handler) http.Handler { return s.gate.Require(api.Monitoring, h) }

// ImportFrom imports a definitions file specified in the node's configuration. If keepExisting is set, existing objects are
// left unchanged. If entries fail, it logs each failure and returns a *definitions.ImportError.
func (s *Server) ImportFrom(ctx context.Context, name string, file []byte, keepExisting bool) error {
	_, err := s.importer.As(ctx, api.ConfigurationCaller(name), definitions.Config{KeepExisting: keepExisting}, file)
	return err
}

// ClientChanged audits a change made by a messaging client. These events have their own log category, so they can be filtered out.
func (s *Server) ClientChanged(i *core.Info, c topology.Change) { s.audit.RecordClient(i, c) }

// Provisioned lists the objects that a node's configuration has created.
type Provisioned struct {
	Definitions []topology.Command
	Users       []auth.User
	Permissions []auth.Permission
}

// Configured records audit events for the objects created from this node's configuration.
func (s *Server) Configured(m Provisioned) {
	c := api.ConfigurationCaller(s.cfg.Nodes.Self())
	for _, made := range m.Definitions {
		what, attrs := audit.Command(made)
		s.audit.RecordAs(c, what, attrs...)
	}
	for _, u := range m.Users {
		s.audit.RecordAs(c, audit.PutEvent("user", false), audit.UserAttrs(&u)...)
	}
	for _, p := range m.Permissions {
		s.audit.RecordAs(c, "permission.created", audit.PermissionAttrs(&p)...)
	}
}

// bodyLimit returns the maximum size of a request's body. A definitions import over the control socket has its own limit, because
// RabbitMQ's command-line import is not subject to the HTTP limit either.
func (s *Server) bodyLimit(r *http.Request) int64 {
	if strings.HasPrefix(r.URL.Path, "/api/definitions") {
		return s.importer.Limit(r)
	}
	return s.cfg.MaxBodyBytes
}
