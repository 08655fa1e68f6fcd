// Package ldap is an authentication and authorization backend that queries an LDAP server. It uses the settings
// and queries of RabbitMQ's rabbitmq_auth_backend_ldap. The caller's tls.Config determines how the server's
// certificate is verified.
//
// It guarantees that:
//
//   - A user name is never interpreted as distinguished name or filter syntax.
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
	"sync"
	"time"
	"unicode/utf8"

	goldap "github.com/go-ldap/ldap/v3"

	"github.com/warrenmq/warren/broker/auth"
)

// Login is who asks the directory. The zero Login is the client itself, by its own password.
type Login struct {
	Anonymous    bool
	DN, Password string
}

func (l Login) isClient() bool { return l == Login{} }

// Config says where the directory is, how a client is found in it, and what is asked about it.
// Patterns have RabbitMQ's variables, as in ${username}.
type Config struct {
	Servers     []string // asked in turn until one can be reached
	Port        int      // 0: 389
	OverTLS     bool     // from the beginning
	StartTLS    bool     // or once the server has agreed
	TLS         *tls.Config
	ServerName  string        // in the certificates of all servers; "": what they are reached by
	Timeout     time.Duration // for each question, with its connection; 0: 15 s
	Connections int           // at the same time; 0: 64

	UserDN   string // the client's name in the directory, or what it is looked up by; "": ${username}
	BindName string // what it logs in as, where that is another; "": UserDN
	// LookupAttribute holds what UserDN says, somewhere under LookupBase; "": UserDN is the name itself.
	LookupAttribute, LookupBase string
	LookupAs                    Login
	GroupBase                   string // where nested groups are; "": LookupBase
	AskAs                       Login  // for all queries

	VHost, Resource, Topic string // queries: see RabbitMQ's guide to its plugin; "": all is granted
	Tags                   string // a list of tags, each with its query; "": none

	Verbose bool // the log tells of each decision, not only at level debug
	Logger  *slog.Logger
}

const (
	defaultPort        = 389
	defaultTimeout     = 15 * time.Second
	defaultConnections = 64
	defaultUserDN      = "${username}"
	// grantTime is how long an answer counts for a client that is logged in, as with a service over HTTP.
	grantTime = 30 * time.Second
)

// Validate says what is missing or no query.
func (c *Config) Validate() error {
	_, err := New(*c)
	return err
}

// Backend knows what the directory says.
type Backend struct {
	cfg                    Config
	vhost, resource, topic check
	tags                   []tagQuery
	places                 chan struct{} // one for each connection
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
	if cfg.TLS == nil {
		cfg.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	b := &Backend{cfg: cfg, places: make(chan struct{}, cmp.Or(cfg.Connections, defaultConnections))}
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

// Name is RabbitMQ's.
func (b *Backend) Name() string { return "rabbit_auth_backend_ldap" }

// Authenticate lets the directory check name and password, and asks for the client's tags. A
// client that has proven who it is otherwise is only looked up.
func (b *Backend) Authenticate(ctx context.Context, c auth.Credentials) (auth.Account, error) {
	u, err := b.find(ctx, c)
	if err != nil {
		return auth.Account{}, err
	}
	r := &permissions{b: b, user: u}
	for _, tag := range b.tags {
		if has, err := b.evaluate(ctx, u, tag.query, "tag", tag.name, nil); has && err == nil { // an error is in the log, and gives no tag, as in RabbitMQ
			r.tags = append(r.tags, tag.name)
		}
	}
	return auth.Account{User: c.User, Rights: auth.Remember(r, grantTime, false)}, nil
}

// Authorize does the same, as in RabbitMQ: the directory must know the client, too.
func (b *Backend) Authorize(ctx context.Context, c auth.Credentials) (auth.Account, error) {
	return b.Authenticate(ctx, c)
}

// user is a client that the directory knows.
type user struct {
	name, dn, password string
	clientID           string // of an MQTT client
}

// find logs a client in at the directory and says what it is called there.
func (b *Backend) find(ctx context.Context, c auth.Credentials) (*user, error) {
	switch {
	case c.User == "":
		return nil, errors.New("LDAP login requires a user name")
	case !utf8.ValidString(c.User) || strings.Contains(c.User, "\x00"):
		return nil, fmt.Errorf("user %q: %w", c.User, errUserName)
	case c.Proven && b.cfg.AskAs.isClient():
		return nil, errors.New("cannot query LDAP for a user who logged in without a password; set auth_ldap.other_bind to something other than as_user")
	case !c.Proven && c.Password == "": // which directories take for no login at all (RFC 4513, section 5.1.2)
		return nil, fmt.Errorf("user '%s' - unauthenticated bind not allowed", c.User)
	}
	about := named(c.User)
	u := &user{name: c.User, dn: fillDN(b.cfg.UserDN, about), password: c.Password, clientID: c.ClientID}
	login := Login{DN: fillDN(b.cfg.BindName, about), Password: c.Password}
	if c.Proven {
		login = b.cfg.AskAs
	}
	if b.cfg.LookupAttribute != "" && !b.cfg.LookupAs.isClient() { // before it logs in, as whom it is found to be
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
	return u, nil
}

// errUserName refuses a name that a directory could truncate or alter, and so take for another user's.
var errUserName = errors.New("an LDAP user name must be valid UTF-8 without NUL characters")

// errRefused is for a login that failed because of what was said, not because nobody listened.
var errRefused = errors.New("LDAP server rejected the user name or password")

func bind(conn *goldap.Conn, as Login) error {
	err := conn.Bind(as.DN, as.Password)
	if goldap.IsErrorAnyOf(err, goldap.LDAPResultInvalidCredentials, goldap.LDAPResultInvalidDNSyntax, goldap.LDAPResultNoSuchObject,
		goldap.LDAPResultInappropriateAuthentication, goldap.LDAPResultConstraintViolation, goldap.LDAPResultUnwillingToPerform) {
		return fmt.Errorf("%w: %w", errRefused, err)
	}
	return err
}

// lookUp searches for the client's name in the directory. One that is not found, or not
// alone, goes on with the name that it was searched by, as in RabbitMQ.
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

// with runs do on a connection that somebody has logged in on.
func (b *Backend) with(ctx context.Context, as Login, do func(*goldap.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.Timeout)
	defer cancel()
	conn, err := b.reach(ctx, as)
	if err == nil {
		err = do(conn)
	}
	return late(ctx, err)
}

// late is why an answer did not come, where that is the time.
func late(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("LDAP request canceled: %w", ctx.Err())
	}
	return err
}

// reach logs in at the first server that lets it. The connection ends with ctx.
func (b *Backend) reach(ctx context.Context, as Login) (*goldap.Conn, error) {
	select {
	case b.places <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	end, _ := ctx.Deadline() // there is always one
	var errs []error
	for i, server := range b.cfg.Servers {
		conn, err := b.connect(ctx, server, time.Until(end)/time.Duration(len(b.cfg.Servers)-i), as) // its share of the time
		if err == nil {
			context.AfterFunc(ctx, func() {
				conn.Close()
				<-b.places
			})
			return conn, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", server, err))
		if errors.Is(err, errRefused) {
			break // the others would refuse it, too
		}
	}
	<-b.places
	return nil, errors.Join(errs...)
}

func (b *Backend) connect(ctx context.Context, server string, within time.Duration, as Login) (*goldap.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	tcp, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(server, strconv.Itoa(b.cfg.Port)))
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { tcp.Close() })
	defer stop() // before the context ends
	secure, raw := b.cfg.TLS.Clone(), tcp
	secure.ServerName = cmp.Or(b.cfg.ServerName, server)
	if b.cfg.OverTLS {
		secured := tls.Client(tcp, secure)
		if err := secured.HandshakeContext(ctx); err != nil {
			tcp.Close()
			return nil, err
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

// failed is for an answer that did not come: operators have to know, unless the client has gone itself.
func (b *Backend) failed(err error) error {
	if !errors.Is(err, context.Canceled) {
		b.cfg.Logger.Error("LDAP request failed; access refused", "servers", strings.Join(b.cfg.Servers, " "), "error", err)
	}
	return fmt.Errorf("%w: %w", auth.ErrUnavailable, err)
}

// evaluate runs a query for a user. It connects to the LDAP server only when the query first needs it.
func (b *Backend) evaluate(ctx context.Context, u *user, query check, what, name string, about map[string]string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.Timeout)
	defer cancel()
	login := b.cfg.AskAs
	if login.isClient() {
		login = Login{DN: u.dn, Password: u.password}
	}
	variables := named(u.name)
	variables["user_dn"] = u.dn
	for k, v := range about {
		variables[k] = v
	}
	granted, err := query(&question{
		searcher:  visitor(sync.OnceValues(func() (*goldap.Conn, error) { return b.reach(ctx, login) })),
		variables: variables, groups: b.cfg.GroupBase,
	})
	if errors.Is(err, errNoEntry) {
		granted, err = false, nil
	}
	if b.cfg.AskAs.isClient() && errors.Is(err, errRefused) {
		granted, err = false, nil // the client's password is another by now
	}
	if err != nil {
		return false, b.failed(late(ctx, err))
	}
	level := slog.LevelDebug
	if b.cfg.Verbose {
		level = slog.LevelInfo
	}
	b.cfg.Logger.Log(ctx, level, "LDAP query evaluated", "user", u.name, what, name, "granted", granted)
	return granted, nil
}

// visitor reaches the directory when something is first searched for, and tries that once.
type visitor func() (*goldap.Conn, error)

func (reach visitor) Search(r *goldap.SearchRequest) (*goldap.SearchResult, error) {
	conn, err := reach()
	if err != nil {
		return nil, err
	}
	return conn.Search(r)
}
