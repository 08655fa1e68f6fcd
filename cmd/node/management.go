package node

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/auth/oauth2"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/management/ui"
	"github.com/warrenmq/warren/broker/protocol/stream"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/xslices"
)

// Management configures the HTTP API and the management UI.
type Management struct {
	Listen    string         // comma separated; "": none
	TLSListen string         // comma separated; "": none
	TLS       tlsfiles.Files // certificate for TLSListen; defaults to the AMQP listener's certificate
	Front     management.Front
	// ClusterTags and NodeTags are informational. The global parameter cluster_tags overrides ClusterTags.
	ClusterTags, NodeTags map[string]string
	MaxBodyBytes          int64         // maximum size of a request body; default: 20 MB
	SessionTimeout        time.Duration // lifetime of a management UI login; 0: no limit
	// SignIn lists the identity providers for the management UI. If it is nil, users log in with passwords.
	SignIn    []oauth2.SignInConfig
	Passwords bool // allow password logins in addition to SignIn
	management.Restrictions
	URL string // UI address to which an identity provider redirects; default: taken from the request
	// GlobalSamples sets how long statistics samples are kept for the node and its virtual hosts. BasicSamples does the same for queues,
	// clients and exchanges. Nil selects the defaults of broker/observe.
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

func (c *Config) managementTLS() tlsfiles.Files {
	amqp := c.TLS
	if c.ClientCertsImplied { // as in RabbitMQ, verify_peer for messaging clients does not lock out browsers and warrenctl
		amqp.ClientCerts = min(amqp.ClientCerts, tlsfiles.VerifyClientCerts)
	}
	return filesOver(c.Management.TLS, amqp)
}

// serveManagement serves the HTTP API and the management UI until ctx ends.
func (b *builder) serveManagement(ctx context.Context) error {
	front := b.cfg.Management.Front
	front.Page = b.endpoints.Plugins.Handler(http.HandlerFunc(serveUI))
	server := &http.Server{
		Handler:           b.management.Handler(front),
		MaxHeaderBytes:    managementHeaderBytes,
		ReadHeaderTimeout: managementHeaderTime, ReadTimeout: managementReadTime,
		WriteTimeout: managementWriteTime, IdleTimeout: managementIdleTime,
		ErrorLog: slog.NewLogLogger(b.cfg.Logger.Handler(), slog.LevelDebug), // log at debug level, because these errors are mostly noise from non-HTTP clients
	}
	return b.endpoints.Management.Serve(ctx, server, b.cfg.httpConns.management, managementStopTime)
}

// serveUI builds the UI's files for the first request, so that a node that no browser visits does not keep them in memory.
func serveUI(w http.ResponseWriter, r *http.Request) {
	page, err := ui.New()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	page.ServeHTTP(w, r)
}

func (b *builder) streamManagement() management.Streams {
	_, claimObjects := b.claimFuncs()
	return management.Streams{
		Tracking: b.tracker.Tracking, Groups: b.tracker.Groups, Connections: b.clients.StreamConnections, Lags: b.tracker.Lags,
		MaxPartitions: validOr(b.cfg.Protocols.Stream.Settings, stream.DefaultConfig()).MaxPartitions, Readers: b.queues(),
		GiveUp: b.cluster.Host.GiveUpMessages, ClaimObjects: claimObjects,
	}
}

// login returns the login methods of the management UI.
func (c *Config) login(o outgoing) (l management.Login, err error) {
	m, auth := &c.Management, &c.Auth
	l = management.Login{Passwords: m.Passwords, Page: m.URL}
	for _, at := range m.SignIn {
		provider := ""
		for _, s := range auth.OAuth2.Servers {
			if s.ID == at.Server {
				provider = s.Provider
			}
		}
		if at.Client, err = auth.providerClient(provider, o); err != nil {
			return l, err
		}
		l.At = append(l.At, oauth2.NewSignIn(at))
	}
	return l, nil
}

func managementSettings(list []control.Setting) []management.Setting {
	return xslices.Map(list, func(s control.Setting) management.Setting { return management.Setting{Key: s.Key, Value: s.Value} })
}
