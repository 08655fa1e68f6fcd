package amqp10_test

import (
	"context"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
)

// slowAuthenticator takes 4 s for each login.
type slowAuthenticator struct{ core.Authenticator }

func (s slowAuthenticator) Login(ctx context.Context, a auth.Attempt) (*auth.Identity, error) {
	time.Sleep(4 * time.Second)
	return s.Authenticator.Login(ctx, a)
}

func TestHandshakeTimeoutCountsOnlyTheClientsTime(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.Authenticator = slowAuthenticator{r.coreCfg.Authenticator}
		c := amqp10test.New(t, r.dial())
		c.Login("guest", "guest")
		time.Sleep(9 * time.Second) // the timeout is 10 s
		c.Open(&wire10.Open{})
	})
}
