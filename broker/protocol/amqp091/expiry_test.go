package amqp091_test

import (
	"context"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
)

// expiringBackend is a backend that grants all permissions for one minute.
type expiringBackend struct{ until time.Time }

func (expiringBackend) Name() string { return "passing" }
func (expiringBackend) Authenticate(_ context.Context, c auth.Credentials) (auth.Account, error) {
	return auth.Account{User: c.User, Rights: expiringBackend{time.Now().Add(time.Minute)}}, nil
}
func (p expiringBackend) Authorize(ctx context.Context, c auth.Credentials) (auth.Account, error) {
	return p.Authenticate(ctx, c)
}
func (expiringBackend) Tags() []string                                            { return nil }
func (expiringBackend) MayEnter(string) (bool, error)                             { return true, nil }
func (expiringBackend) May(auth.Access, auth.Resource) (bool, error)              { return true, nil }
func (expiringBackend) MayRoute(auth.Access, auth.Resource, string) (bool, error) { return true, nil }
func (p expiringBackend) Expires() time.Time                                      { return p.until }
func (expiringBackend) Renew(context.Context, string) (auth.Permissions, error) {
	return expiringBackend{time.Now().Add(time.Minute)}, nil
}

// A connection is closed when its credentials expire, unless the client renews them (compatibility rows B11, B19).
func TestB11ExpiredCredentialsCloseTheConnection(t *testing.T) {
	bubble(t, func(t *testing.T, _ *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		begin := time.Now()
		c.Conn.SetDeadline(time.Time{})
		time.Sleep(50 * time.Second)
		c.Send(0, &wire.ConnectionUpdateSecret{NewSecret: "next", Reason: "because"})
		amqptest.Expect[*wire.ConnectionUpdateSecretOk](c, 0)
		time.Sleep(55 * time.Second)
		c.ExpectClose(320, "CONNECTION_FORCED - credential expired")
		if passed := time.Since(begin); passed != 110*time.Second {
			t.Errorf("closed after %v", passed)
		}
	}, func(c *amqptest.Config) {
		c.Authenticator = auth.New(auth.Config{Backends: []auth.Step{{Authenticates: expiringBackend{}}}, VHost: func(string) bool { return true }})
	})
}
