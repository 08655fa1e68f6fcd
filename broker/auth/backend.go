package auth

import (
	"context"
	"errors"
	"net"
	"time"
)

// Backend knows users, what they may do, or both.
type Backend interface {
	// Name is RabbitMQ's for such a backend.
	Name() string
	// Authenticate says who shows these credentials. An error is why nobody is
	// logged in, for the log; it holds no secret.
	Authenticate(ctx context.Context, c Credentials) (Account, error)
	// Authorize says what a user may do whom another backend has authenticated.
	Authorize(ctx context.Context, c Credentials) (Account, error)
}

// Credentials are what a client claims, and how it is connected.
type Credentials struct {
	User, Password string
	// Proven says that there is no password: the user was found out by other means,
	// such as its certificate.
	Proven bool
	Peer   net.Addr
	// Tags are those by the word of who has authenticated the user, for Authorize.
	Tags []string
	// ClientID and VHost are known at login only for MQTT clients. ClientID fills {client_id} in topic permissions.
	ClientID, VHost string
}

// Address is the client's IP address, or "" where it has none.
func (c Credentials) Address() string {
	if peer, ok := c.Peer.(*net.TCPAddr); ok {
		return peer.IP.String()
	}
	return ""
}

// Account is a user as one backend knows it.
type Account struct {
	User   string
	Rights Rights
}

// Rights are what a user may do by the word of one backend. They are asked with
// every use, and bound their own time. An error refuses, too; a *Refusal among them
// is told to the client.
type Rights interface {
	Tags() []string
	MayEnter(vhost string) (bool, error)
	May(a Access, r Resource) (bool, error)
	MayRoute(a Access, exchange Resource, routingKey string) (bool, error)
}

// Expiring rights end by themselves.
type Expiring interface {
	// Expires is when, or the zero time.
	Expires() time.Time
	// Renew makes them anew from a client's next secret.
	Renew(ctx context.Context, secret string) (Rights, error)
}

// ErrUnavailable is the reason of a backend that knows nothing because somebody else did not
// answer it. It refuses all the same, and is asked again.
var ErrUnavailable = errors.New("authentication backend unavailable")

// Refusal is a reason that a client may be told.
type Refusal struct{ Text string }

func (r *Refusal) Error() string { return r.Text }

// Step is one place in the chain of backends. The zero Step is the Checker's own users.
type Step struct {
	// Authenticates says who the client is; nil: the Checker's own users.
	Authenticates Backend
	// Authorizes all must grant what the client wants to do; nil: Authenticates. One that is nil is the Checker's own users.
	Authorizes []Backend
}

// internal puts own where a Step names nobody.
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

// login runs one step for a client.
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
