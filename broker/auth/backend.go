package auth

import (
	"context"
	"errors"
	"net"
	"time"
)

// Backend authenticates users, authorizes them, or both.
type Backend interface {
	// Name returns RabbitMQ's name for the backend.
	Name() string
	// Authenticate verifies the credentials and returns the account. Errors are logged, so they must not contain
	// secrets.
	Authenticate(ctx context.Context, c Credentials) (Account, error)
	// Authorize returns a user's permissions after another backend has authenticated the user.
	Authorize(ctx context.Context, c Credentials) (Account, error)
}

// Credentials hold a client's login details and describe its connection.
type Credentials struct {
	User, Password string
	// Proven means that the user was authenticated without a password, for example by a client certificate.
	Proven bool
	Peer   net.Addr
	// Tags holds the user's tags from the authentication backend. It is set only in calls to Authorize.
	Tags []string
	// ClientID is set for MQTT clients, and fills {client_id} in topic permissions. VHost is set for MQTT clients, and for HTTP requests
	// with a virtual host in their path.
	ClientID, VHost string
}

// Address returns the client's IP address, or "" if it has none.
func (c Credentials) Address() string {
	if peer, ok := c.Peer.(*net.TCPAddr); ok {
		return peer.IP.String()
	}
	return ""
}

// Account holds a user and the permissions granted by one backend.
type Account struct {
	User   string
	Rights Permissions
}

// Permissions holds the access that one backend grants a user. The methods are called for every check and must enforce
// their own timeouts. An error denies access; the text of a *Refusal is sent to the client.
type Permissions interface {
	Tags() []string
	MayEnter(vhost string) (bool, error)
	May(a Access, r Resource) (bool, error)
	MayRoute(a Access, exchange Resource, routingKey string) (bool, error)
}

// Expiring is implemented by Permissions that can expire, such as those from a token.
type Expiring interface {
	// Expires returns the expiry time, or zero if there is none.
	Expires() time.Time
	// Renew returns the permissions for the client's new secret.
	Renew(ctx context.Context, secret string) (Permissions, error)
}

// ErrUnavailable means that a backend could not reach the service it depends on. Access is denied, but the result is
// not cached.
var ErrUnavailable = errors.New("authentication backend unavailable")

// Refusal is a denial whose reason may be sent to the client.
type Refusal struct{ Text string }

func (r *Refusal) Error() string { return r.Text }

// Step pairs an authentication backend with its authorization backends. The zero Step uses the internal backend for both.
type Step struct {
	// Authenticates is the authentication backend. nil means the internal backend.
	Authenticates Backend
	// Authorizes lists the backends that must all grant an operation. It defaults to Authenticates. A nil element means
	// the internal backend.
	Authorizes []Backend
}

// internal replaces the Step's nil backends with the given internal backend.
func (s *Step) internal(own Backend) {
	if s.Authenticates == nil {
		s.Authenticates = own
	}
	for i, b := range s.Authorizes {
		if b == nil {
			s.Authorizes[i] = own
		}
	}
}

// login authenticates a client and collects its permissions from the step's authorization backends.
func (s *Step) login(ctx context.Context, c Credentials) (account Account, grants []grant, err error) {
	account, err = s.Authenticates.Authenticate(ctx, c)
	if err != nil {
		return Account{}, nil, err
	}
	if s.Authorizes == nil {
		return account, []grant{{s.Authenticates.Name(), account.Rights}}, nil
	}
	c.User, c.Tags = account.User, account.Rights.Tags()
	for _, b := range s.Authorizes {
		authorized, err := b.Authorize(ctx, c)
		if err != nil {
			return Account{}, nil, err
		}
		grants = append(grants, grant{b.Name(), authorized.Rights})
	}
	return account, grants, nil
}
