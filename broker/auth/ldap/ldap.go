// Package ldap is an authentication and authorization backend that queries an LDAP server. It uses the settings
// and queries of RabbitMQ's rabbitmq_auth_backend_ldap. The caller's tls.Config determines how the server's
// certificate is verified.
//
// It guarantees that:
//
//   - A user name is never interpreted as distinguished name or filter syntax.
//   - A query never grants access because of an error or a missing entry (see result).
//   - Every request has a timeout.
//   - If the server does not respond, access is denied and the failure is logged.
//   - Passwords are never logged.
package ldap

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	goldap "github.com/go-ldap/ldap/v3"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/internal/hostaddr"
	"github.com/warrenmq/warren/internal/wait"
)

// Login is the identity used to bind to the directory. The zero Login binds with the client's own credentials.
type Login struct {
	Anonymous    bool
	DN, Password string
}

func (l Login) isClient() bool { return l == Login{} }

// Config configures the LDAP servers, the user lookup and the authorization queries. Patterns may use RabbitMQ's
// variables, such as ${username}.
type Config struct {
	Servers     []string // tried in order until one is reachable
	Port        int      // default 389
	OverTLS     bool     // connect with TLS (LDAPS)
	StartTLS    bool     // upgrade a plain connection to TLS
	TLS         *tls.Config
	TLSFor      func(host string) *tls.Config // if set, replaces TLS for each new connection
	ServerName  string                        // name expected in every server's certificate; defaults to the host name
	Timeout     time.Duration                 // per query, including connection setup; default 15 s
	Connections int                           // maximum concurrent connections; default 64

	UserDN   string // pattern for the user's DN or lookup value; default ${username}
	BindName string // pattern for the bind name; defaults to UserDN
	// To find the user's DN, the backend searches LookupBase for an entry whose LookupAttribute equals UserDN. If LookupAttribute is "",
	// UserDN itself is the DN.
	LookupAttribute, LookupBase string
	LookupAs                    Login
	GroupBase                   string // search base for nested groups; defaults to LookupBase
	AskAs                       Login  // bind identity for all queries

	VHost, Resource, Topic string // queries in the syntax of RabbitMQ's LDAP plugin; "" allows everything
	Tags                   string // list of tags, each with the query that grants it; "" grants no tags

	Verbose bool // log every decision, even without debug logging
	Logger  *slog.Logger
}

const (
	defaultPort        = 389
	defaultTimeout     = 15 * time.Second
	defaultConnections = 64
	defaultUserDN      = "${username}"
	// grantTime is the cache lifetime of a client's permission checks. The HTTP backend uses the same value.
	grantTime = 30 * time.Second
)

// Validate reports missing settings and invalid queries.
func (c *Config) Validate() error {
	_, err := New(*c)
	return err
}

// Backend authenticates and authorizes users against an LDAP directory.
type Backend struct {
	cfg                    Config
	vhost, resource, topic check
	tags                   []tagQuery
	slots                  chan struct{} // semaphore that limits connections
	dialer                 hostaddr.Dialer
}

// New returns a Backend.
func New(cfg Config) (*Backend, error) {
	if len(cfg.Servers) == 0 {
		return nil, errors.New("LDAP: no server is configured; set auth_ldap.servers.1")
	}
	if cfg.LookupAttribute != "" && cfg.LookupBase == "" {
		return nil, errors.New("LDAP: auth_ldap.dn_lookup_attribute is set without a search base; set auth_ldap.dn_lookup_base")
	}
	for _, l := range []Login{cfg.LookupAs, cfg.AskAs} {
		if !l.Anonymous && (l.DN == "") != (l.Password == "") {
			return nil, errors.New("LDAP: auth_ldap.dn_lookup_bind and auth_ldap.other_bind need both user_dn and password")
		}
	}
	cfg.Port = cmp.Or(cfg.Port, defaultPort)
	cfg.Timeout = cmp.Or(cfg.Timeout, defaultTimeout)
	cfg.UserDN = cmp.Or(cfg.UserDN, defaultUserDN)
	cfg.BindName = cmp.Or(cfg.BindName, cfg.UserDN)
	cfg.GroupBase = cmp.Or(cfg.GroupBase, cfg.LookupBase)
	cfg.TLS = cmp.Or(cfg.TLS, &tls.Config{MinVersion: tls.VersionTLS12})
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	b := &Backend{cfg: cfg, slots: make(chan struct{}, cmp.Or(cfg.Connections, defaultConnections))}
	var err error
	for _, q := range []struct {
		text string
		to   *check
	}{{cfg.VHost, &b.vhost}, {cfg.Resource, &b.resource}, {cfg.Topic, &b.topic}} {
		if *q.to, err = parseQuery(cmp.Or(q.text, "{constant, true}")); err != nil {
			return nil, fmt.Errorf("LDAP: %w", err)
		}
	}
	if b.tags, err = parseTags(cmp.Or(cfg.Tags, "[]")); err != nil {
		return nil, fmt.Errorf("LDAP: tags: %w", err)
	}
	return b, nil
}

// Name returns RabbitMQ's name for the backend.
func (b *Backend) Name() string { return "rabbit_auth_backend_ldap" }

// Authenticate binds with the client's name and password, and queries the user's tags. If the client was already authenticated by other
// means, Authenticate looks up the user without checking a password.
func (b *Backend) Authenticate(ctx context.Context, c auth.Credentials) (auth.Account, error) {
	u, err := b.find(ctx, c)
	if err != nil {
		return auth.Account{}, err
	}
	tags, err := b.queryTags(ctx, u)
	if err != nil {
		return auth.Account{}, err
	}
	return auth.Account{User: c.User, Rights: auth.CachePermissions(newPermissions(b, u, tags), grantTime, false)}, nil
}

// Authorize performs a full Authenticate. As in RabbitMQ, a user whom another backend authenticated must also exist in the directory.
func (b *Backend) Authorize(ctx context.Context, c auth.Credentials) (auth.Account, error) {
	return b.Authenticate(ctx, c)
}

// user is a client found in the directory.
type user struct {
	name, dn, password string
	clientID           string // MQTT only
	address            string // the client's IP address, if it has one
	vhost              string // the virtual host that the login named, if any
	login              Login  // the identity that bound during the login
}

// find authenticates a client against the directory and resolves its DN.
func (b *Backend) find(ctx context.Context, c auth.Credentials) (*user, error) {
	switch {
	case c.User == "":
		return nil, errors.New("LDAP login requires a user name")
	case !utf8.ValidString(c.User) || strings.Contains(c.User, "\x00"):
		return nil, fmt.Errorf("user %q: %w", c.User, errUserName)
	case c.Proven && b.cfg.AskAs.isClient():
		return nil, errors.New("cannot query LDAP for a user who logged in without a password; set auth_ldap.other_bind to something other than as_user")
	case !c.Proven && c.Password == "": // reject an empty password, which LDAP servers may accept without authenticating (RFC 4513, section 5.1.2)
		return nil, fmt.Errorf("user '%s' - unauthenticated bind not allowed", c.User)
	}
	about := userVariables(c.User)
	u := &user{name: c.User, dn: fillDN(b.cfg.UserDN, about), password: c.Password, clientID: c.ClientID, address: c.Address()}
	login := Login{DN: fillDN(b.cfg.BindName, about), Password: c.Password}
	if c.Proven {
		login = b.cfg.AskAs
	} else {
		u.vhost = c.VHost // RabbitMQ gives tag queries the virtual host only after a login with a password
	}
	if b.cfg.LookupAttribute != "" && !b.cfg.LookupAs.isClient() { // look up the DN first, then bind with it
		if err := b.with(ctx, b.cfg.LookupAs, func(conn *goldap.Conn) error { return b.lookUp(conn, u) }); err != nil {
			return nil, b.failed(err)
		}
		if !c.Proven {
			login.DN = u.dn
		}
	}
	err := b.with(ctx, login, func(conn *goldap.Conn) error {
		if b.cfg.LookupAttribute == "" || !b.cfg.LookupAs.isClient() {
			return nil
		}
		return b.lookUp(conn, u)
	})
	switch {
	case !c.Proven && errors.Is(err, errRefused):
		return nil, err
	case err != nil:
		return nil, b.failed(err)
	}
	u.login = login
	return u, nil
}

// errUserName is returned for a name that the LDAP server could truncate or normalize into another user's name.
var errUserName = errors.New("an LDAP user name must be valid UTF-8 without NUL characters")

// errRefused means that the server was reachable and rejected the credentials.
var errRefused = errors.New("LDAP server rejected the user name or password")

func bind(conn *goldap.Conn, as Login) error {
	err := conn.Bind(as.DN, as.Password)
	if goldap.IsErrorAnyOf(err, goldap.LDAPResultInvalidCredentials, goldap.LDAPResultInvalidDNSyntax, goldap.LDAPResultNoSuchObject,
		goldap.LDAPResultInappropriateAuthentication, goldap.LDAPResultConstraintViolation, goldap.LDAPResultUnwillingToPerform) {
		return fmt.Errorf("%w: %w", errRefused, err)
	}
	return err
}

// lookUp searches for the user's DN. If there is no unique match, it uses the search value as the DN, as RabbitMQ does.
func (b *Backend) lookUp(conn searcher, u *user) error {
	found, err := search(conn, b.cfg.LookupBase, goldap.ScopeWholeSubtree, b.cfg.LookupAttribute, u.dn)
	switch {
	case err != nil:
		return err
	case len(found) == 1:
		u.dn = found[0].DN
	default:
		b.cfg.Logger.Warn("LDAP user lookup did not return exactly one entry", "attribute", b.cfg.LookupAttribute, "value", u.dn, "entries", len(found))
	}
	return nil
}

// with opens an LDAP connection, binds with the given login and runs the callback.
func (b *Backend) with(ctx context.Context, as Login, do func(*goldap.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.Timeout)
	defer cancel()
	conn, err := b.connectAny(ctx, as)
	if err == nil {
		err = do(conn)
	}
	return contextError(ctx, err)
}

// contextError replaces err with the context's error if the request timed out or was canceled.
func contextError(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("LDAP request canceled: %w", ctx.Err())
	}
	return err
}

// connectAny connects and binds to the first available server. The connection is closed when ctx ends.
func (b *Backend) connectAny(ctx context.Context, as Login) (*goldap.Conn, error) {
	if !wait.Send(ctx, b.slots, struct{}{}) {
		return nil, ctx.Err()
	}
	end, _ := ctx.Deadline() // callers always set a deadline
	var errs []error
	for i, server := range b.cfg.Servers {
		conn, err := b.connect(ctx, server, time.Until(end)/time.Duration(len(b.cfg.Servers)-i), as) // divide the remaining time among the untried servers
		if err == nil {
			context.AfterFunc(ctx, func() {
				conn.Close()
				<-b.slots
			})
			return conn, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", server, err))
		if errors.Is(err, errRefused) {
			break // the other servers would reject the credentials too
		}
	}
	<-b.slots
	return nil, errors.Join(errs...)
}

func (b *Backend) connect(ctx context.Context, server string, within time.Duration, as Login) (*goldap.Conn, error) {
	ctx, cancel := hostaddr.WithTimeout(ctx, within)
	defer cancel()
	tcp, err := b.dialer.DialContext(ctx, "tcp", net.JoinHostPort(server, strconv.Itoa(b.cfg.Port)))
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { tcp.Close() })
	defer stop() // keep the socket open when the deferred cancel ends ctx
	secure, raw := b.cfg.TLS.Clone(), tcp
	secure.ServerName = cmp.Or(b.cfg.ServerName, server)
	if b.cfg.TLSFor != nil {
		secure = b.cfg.TLSFor(secure.ServerName)
	}
	if b.cfg.OverTLS {
		secured := tls.Client(tcp, secure)
		if err := secured.HandshakeContext(ctx); err != nil {
			tcp.Close()
			return nil, cmp.Or(context.Cause(ctx), err) // a timeout must not look like the client's cancellation
		}
		raw = secured
	}
	conn := goldap.NewConn(raw, b.cfg.OverTLS)
	conn.Start()
	if b.cfg.StartTLS && !b.cfg.OverTLS {
		err = conn.StartTLS(secure)
	}
	if err == nil && !as.Anonymous {
		err = bind(conn, as)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// failed wraps err in ErrUnavailable. It also logs err, unless the client canceled the request.
func (b *Backend) failed(err error) error {
	if !errors.Is(err, context.Canceled) {
		b.cfg.Logger.Error("LDAP request failed; access refused", "servers", strings.Join(b.cfg.Servers, " "), "error", err)
	}
	return fmt.Errorf("%w: %w", auth.ErrUnavailable, err)
}
