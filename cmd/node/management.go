package node

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/auth/oauth2"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/management/ui"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/tlsfiles"
)

// Management is the HTTP API for operators and their tools.
type Management struct {
	Listen    string         // "": none
	TLSListen string         // "": none
	TLS       tlsfiles.Files // for TLSListen: without a certificate those of AMQP clients
	Front     management.Front
	// ClusterTags, until the global parameter of that name says others, and NodeTags are for people.
	ClusterTags, NodeTags map[string]string
	MaxBodyBytes          int64         // of a request: 20 MB
	SessionTimeout        time.Duration // of logins to the page: 0: none
	// SignIn are the identity providers where people log in to the page; nil: with their passwords alone.
	SignIn    []oauth2.SignInConfig
	Passwords bool // with SignIn: with their passwords, too
	management.Restrictions
	URL string // of the page, for who comes back from there; "": what browsers say
	// GlobalSamples are kept of the node and its virtual hosts, BasicSamples of single queues,
	// clients and exchanges; nil: broker/observe's defaults.
	GlobalSamples, BasicSamples stats.Retention
}

// What its clients may cost before they are known, and after.
const (
	managementConns       = 1000
	managementHeaderBytes = 64 << 10
	managementHeaderTime  = 10 * time.Second
	managementReadTime    = time.Minute
	managementWriteTime   = time.Minute
	managementIdleTime    = time.Minute
	managementStopTime    = 2 * time.Second
)

func (c *Config) managementTLS() tlsfiles.Files { return filesOver(c.Management.TLS, c.TLS) }

func (n *Node) openManagement() (err error) {
	m := &n.cfg.Management
	if err := m.Front.Validate(); err != nil {
		return err
	}
	n.managed, err = n.listenHTTP(m.Listen, m.TLSListen, n.cfg.managementTLS())
	return err
}

// serveManagement answers operators until ctx ends.
func (n *Node) serveManagement(ctx context.Context) error {
	front := n.cfg.Management.Front
	page, err := ui.New()
	if err != nil {
		return err
	}
	front.Page = n.plugins.Handler(page)
	server := &http.Server{
		Handler:           n.management.Handler(front),
		MaxHeaderBytes:    managementHeaderBytes,
		ReadHeaderTimeout: managementHeaderTime, ReadTimeout: managementReadTime,
		WriteTimeout: managementWriteTime, IdleTimeout: managementIdleTime,
		ErrorLog: slog.NewLogLogger(n.logger.Handler(), slog.LevelDebug), // of clients that do not speak HTTP
	}
	return n.managed.Serve(ctx, server, managementConns, managementStopTime)
}
