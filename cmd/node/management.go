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

// Management configures the HTTP API and the management UI.
type Management struct {
	Listen    string         // "": none
	TLSListen string         // "": none
	TLS       tlsfiles.Files // for TLSListen; defaults to the AMQP listener's certificate
	Front     management.Front
	// ClusterTags and NodeTags are informational. The global parameter cluster_tags overrides ClusterTags.
	ClusterTags, NodeTags map[string]string
	MaxBodyBytes          int64         // limits a request body; default: 20 MB
	SessionTimeout        time.Duration // limits a management UI login; 0: no limit
	// SignIn lists the identity providers for the management UI. If it is nil, users log in with passwords.
	SignIn    []oauth2.SignInConfig
	Passwords bool // allow password logins in addition to SignIn
	management.Restrictions
	URL string // the UI's URL, for redirects from a provider; default: taken from the request
	// GlobalSamples is the sample retention for the node and its virtual hosts. BasicSamples is the retention for
	// queues, clients and exchanges. Nil selects the defaults of broker/observe.
	GlobalSamples, BasicSamples stats.Retention
}

// Resource limits for clients of the HTTP API.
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

// serveManagement serves the HTTP API and the management UI until ctx ends.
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
		ErrorLog: slog.NewLogLogger(n.logger.Handler(), slog.LevelDebug), // errors from clients that do not speak HTTP
	}
	return n.managed.Serve(ctx, server, managementConns, managementStopTime)
}
