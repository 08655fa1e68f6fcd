// Package auth authenticates clients and checks their permissions. It provides the SASL mechanisms, a chain of
// authentication and authorization backends, RabbitMQ's password hashes, loopback-only users, and resource and
// topic permissions.
//
// It does not store users (it reads them through Config) or send errors to clients. Backends that need a network
// are in the subpackages ldap, oauth2 and remote.
//
// It guarantees that:
//
//   - Parsers validate a length before they use it.
//   - No error text contains a password.
//   - Rejecting an unknown user takes as long as rejecting a wrong password.
package auth

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/pattern"
)

// The kinds of refusal, each with AMQP's reply code.
var (
	ErrRefused          = errors.New("access refused")                   // 403: wrong credentials, or no permission
	ErrNotAllowed       = errors.New("not allowed")                      // 530: no access to the vhost
	ErrMalformed        = errors.New("malformed SASL response")          // 502
	ErrUnknownMechanism = errors.New("unknown authentication mechanism") // 503
)

// ErrLoopbackOnly is ErrRefused for a user whose credentials are right, but who is not let in from there.
var ErrLoopbackOnly = fmt.Errorf("%w: the user may connect only from localhost", ErrRefused)

// Error is a refusal: its kind for errors.Is, the text that RabbitMQ tells the
// client, and the reason, which is for the log alone.
type Error struct {
	Kind   error
	Text   string
	Reason string
	User   string // the name that a refused login claimed
}

func (e *Error) Error() string {
	if e.Reason == "" {
		return e.Text
	}
	return e.Text + " (" + e.Reason + ")"
}

func (e *Error) Unwrap() error { return e.Kind }

// User is a user as stored. PasswordHash is RabbitMQ's: four bytes of salt, then
// the hash of salt and password.
type User struct {
	Name             string
	PasswordHash     []byte
	HashingAlgorithm string // "" is SHA256
	Tags             []string
}

// Permission is what a user may do in a vhost: three regular expressions for the
// names of queues and exchanges.
type Permission struct {
	User, VHost            string
	Configure, Write, Read string
}

// TopicPermission confines a user in one exchange of a vhost by routing keys: two
// regular expressions, in which {username}, {vhost} and, in MQTT, {client_id} stand for the client's. A
// user without one for an exchange is not confined there.
type TopicPermission struct {
	User, VHost, Exchange string
	Write, Read           string
}

// Config says where users are found. The functions are called from many goroutines.
type Config struct {
	User       func(name string) (User, bool)
	Permission func(user, vhost string) (Permission, bool)
	// TopicPermission may be nil: then nobody is confined.
	TopicPermission func(user, vhost, exchange string) (TopicPermission, bool)
	VHost           func(name string) bool // whether it exists
	// LoopbackUsers may connect from loopback addresses only.
	LoopbackUsers []string
	// Backends are asked in order who a client is; nil: the users of this Config alone.
	Backends []Step
	// Mechanisms are offered to clients; nil: DefaultMechanisms.
	Mechanisms []string
	CertLogin  CertLogin // for EXTERNAL
	Attempts   *Attempts // to log in; nil: nobody counts them
	// AnonymousUser is who clients are that do not say, with mechanism ANONYMOUS; "":
	// nobody is let in like that.
	AnonymousUser string
}

// DefaultLoopbackUsers are those of a RabbitMQ that was not told otherwise.
func DefaultLoopbackUsers() []string { return []string{"guest"} }

// Checker logs clients in. It is safe for concurrent use, and a Backend itself: that
// of the users that Config knows, whose rights are looked at with every use.
type Checker struct {
	cfg       Config
	passwords *verified

	mu       sync.Mutex
	patterns map[string]*pattern.Pattern // by expression; nil for one that is none
}

// New returns a Checker.
func New(cfg Config) *Checker {
	c := &Checker{cfg: cfg, passwords: newVerified(), patterns: make(map[string]*pattern.Pattern)}
	if c.cfg.Backends == nil {
		c.cfg.Backends = []Step{{}}
	}
	if c.cfg.Mechanisms == nil {
		c.cfg.Mechanisms = DefaultMechanisms()
	}
	c.cfg.Backends = slices.Clone(c.cfg.Backends)
	for i := range c.cfg.Backends {
		c.cfg.Backends[i].internal(c)
	}
	return c
}
