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
	"github.com/warrenmq/warren/internal/defaults"
	"github.com/warrenmq/warren/internal/errcode"
)

// Error kinds, with their AMQP reply codes.
var (
	ErrRefused          = errors.New("access refused")                   // 403: wrong credentials, or no permission
	ErrNotAllowed       = errors.New("not allowed")                      // 530: no access to the vhost
	ErrMalformed        = errors.New("malformed SASL response")          // 502
	ErrUnknownMechanism = errors.New("unknown authentication mechanism") // 503
)

// ErrLoopbackOnly is the ErrRefused for a loopback-only user who connects remotely with valid credentials.
var ErrLoopbackOnly = fmt.Errorf("%w: the user may connect only from localhost", ErrRefused)

// Error is an authentication or authorization failure. Kind is for errors.Is, Text is the RabbitMQ-compatible message
// for the client, and Reason is only logged.
type Error struct {
	Kind   error
	Text   string
	Reason string
	User   string // user name given in the rejected login

	//lint:ignore U1000 package errcode uses it through an unexported method
	errorDetails
}

type errorDetails = errcode.Carrier

var _ errcode.Error = (*Error)(nil)

func (e *Error) Error() string {
	if e.Reason == "" {
		return e.Text
	}
	return e.Text + " (" + e.Reason + ")"
}

func (e *Error) Unwrap() error { return e.Kind }

// User is a stored user. PasswordHash has RabbitMQ's format: four bytes of salt, then the hash of the salt and password.
type User struct {
	Name             string
	PasswordHash     []byte
	HashingAlgorithm string // "" is SHA256
	Tags             []string
}

// Permission holds a user's permissions in a vhost, as regular expressions for queue and exchange names.
type Permission struct {
	User, VHost            string
	Configure, Write, Read string
}

// TopicPermission restricts the routing keys that a user may use on one exchange. Write and Read are regular
// expressions in which {username}, {vhost} and, for MQTT, {client_id} are expanded. Without a TopicPermission for an
// exchange, all keys are allowed.
type TopicPermission struct {
	User, VHost, Exchange string
	Write, Read           string
}

// Config configures a Checker. Its functions are called concurrently.
type Config struct {
	User       func(name string) (User, bool)
	Permission func(user, vhost string) (Permission, bool)
	// TopicPermission may be nil, which allows all routing keys.
	TopicPermission func(user, vhost, exchange string) (TopicPermission, bool)
	VHost           func(name string) bool // reports whether a vhost exists
	// LoopbackUsers may connect from loopback addresses only.
	LoopbackUsers []string
	// Backends are tried in order to authenticate a client. If nil, only the internal users are used.
	Backends []Step
	// Mechanisms are offered to clients; nil: DefaultMechanisms.
	Mechanisms []string
	CertLogin  CertLogin // how the EXTERNAL mechanism finds the user name
	Attempts   *Attempts // counts login attempts; may be nil
	// AnonymousUser is the user for the ANONYMOUS mechanism. "" disables anonymous logins.
	AnonymousUser string
	// AnonymousPassword is checked as the password of AnonymousUser. If it is "", that user logs in without a password.
	AnonymousPassword string
}

// DefaultLoopbackUsers returns RabbitMQ's default for loopback_users.
func DefaultLoopbackUsers() []string { return []string{"guest"} }

// Checker authenticates clients. It is also the internal Backend, which looks up permissions through Config on every
// check. It is safe for concurrent use.
type Checker struct {
	cfg       Config
	passwords *verified

	mu       sync.Mutex
	patterns map[string]*pattern.Pattern // compiled patterns by source text; nil for an invalid expression
}

// New returns a Checker.
func New(cfg Config) *Checker {
	c := &Checker{cfg: cfg, passwords: newVerified(), patterns: make(map[string]*pattern.Pattern)}
	defaults.Set(&c.cfg.Backends, []Step{{}})
	defaults.Set(&c.cfg.Mechanisms, DefaultMechanisms())
	c.cfg.Backends = slices.Clone(c.cfg.Backends)
	for i := range c.cfg.Backends {
		c.cfg.Backends[i].internal(c)
	}
	return c
}
