package amqp10_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/protocol/amqp10/managementnode"
	"github.com/warrenmq/warren/broker/wire10"
)

func TestManagementLinkCreditIsReplenished(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect()
		m := c.AttachManagement(0, 1)
		for i := range 20 {
			if status, body := m.Do("PUT", fmt.Sprint("/queues/q", i), wire10.Map{{Key: "exclusive", Value: true}}); status != "201" {
				t.Fatalf("request %d: %s %v", i, status, body)
			}
		}
		c.Send(0, &wire10.End{})
		amqp10test.Expect[*wire10.End](c)
		if r.Queue("/", "q0") == nil {
			t.Error("an exclusive queue was deleted with its session")
		}
		c.Close()
		if r.Queue("/", "q0") != nil {
			t.Error("an exclusive queue outlived its connection")
		}
	})
}

func TestManagementErrorsCloseOnlyTheAffectedEndpoint(t *testing.T) {
	type client = *amqp10test.Client
	declare := amqp10test.ManagementRequest("PUT", "/queues/q", wire10.Map{})
	request := func(payload []byte) func(client) {
		return func(c client) {
			c.AttachManagement(0, 1)
			c.Credit(1, 0, 1)
			c.Publish(0, payload)
		}
	}
	second := func(change func(*wire10.Attach)) func(client) {
		return func(c client) {
			c.Send(0, amqp10test.ManagementAttach(0, wire10.Sender))
			a := amqp10test.ManagementAttach(1, wire10.Receiver)
			change(a)
			c.Send(0, a)
		}
	}
	for name, test := range map[string]struct {
		do   func(client)
		want string
	}{
		"not paired":    {second(func(a *wire10.Attach) { a.Properties = nil }), "Detach on channel 0: amqp:invalid-field"},
		"other address": {second(func(a *wire10.Attach) { a.Target.Address = wire10.Some("other") }), "Detach on channel 0: amqp:precondition-failed"},
		"filter":        {second(func(a *wire10.Attach) { a.Source.Filter = wire10.Map{{Key: wire10.Symbol("f")}} }), "Detach on channel 0: amqp:not-implemented"},
		"same direction": {second(func(a *wire10.Attach) { *a = *amqp10test.ManagementAttach(1, wire10.Sender) }),
			"Detach on channel 0: amqp:precondition-failed"},
		"half open": {func(c client) { c.Send(0, amqp10test.ManagementAttach(0, wire10.Sender)); c.Publish(0, declare) },
			"End on channel 0: amqp:precondition-failed"},
		"no credit":     {func(c client) { c.AttachManagement(0, 1); c.Publish(0, declare) }, "End on channel 0: amqp:precondition-failed"},
		"no request":    {request(amqp10test.Data("x")), "Detach on channel 0: amqp:invalid-field"},
		"no permission": {request(amqp10test.ManagementRequest("PUT", "/queues/other", wire10.Map{})), "End on channel 0: amqp:unauthorized-access"},
		"too large": {func(c client) {
			c.AttachManagement(0, 1)
			for _, more := range []bool{true, true, false} {
				c.Send(0, &wire10.Transfer{DeliveryID: wire10.Some[uint32](0), More: more}, make([]byte, managementnode.MaxRequestBytes/2))
			}
		}, "End on channel 0: amqp:link:message-size-exceeded"},
	} {
		run(t, func(t *testing.T, r *rig) {
			r.Allow("^q$", "", "")
			c := r.connect()
			test.do(c)
			if got := nextEnding(c); !strings.Contains(got, test.want) || r.Queue("/", "q") != nil {
				t.Errorf("%s: got %s, want %s and no queue", name, got, test.want)
			}
			c.Begin(1)
			if status, _ := c.AttachManagement(0, 1).Do("PUT", "/queues/q", wire10.Map{}); status != "201" {
				t.Errorf("%s: status %s in another session", name, status)
			}
		})
	}
}

// nextEnding describes the next detach, end or close.
func nextEnding(c *amqp10test.Client) string {
	for {
		switch f := c.Next(); f.Body.(type) {
		case *wire10.Detach, *wire10.End, *wire10.Close:
			return f.String()
		}
	}
}

func TestManagementResponseLinkSupportsDrain(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect()
		c.AttachManagement(0, 1).Do("GET", "/queues/q", nil)
		f := c.Flow()
		f.Handle, f.DeliveryCount, f.LinkCredit, f.Drain = wire10.Some[uint32](1), wire10.Some[uint32](0), wire10.Some[uint32](5), true
		c.Send(0, f)
		if got := amqp10test.Expect[*wire10.Flow](c); got.DeliveryCount.Value != 5 || got.LinkCredit.Value != 0 || !got.Drain {
			t.Errorf("got %+v", got)
		}
	})
}

// durationTokens is a fake auth backend. A token is a duration, such as "1m", after which it expires. The prefix "read " makes it
// read-only.
type durationTokens struct {
	auth.Backend
	auth.Permissions
	expires  time.Time
	readOnly bool
}

func (b durationTokens) Authenticate(ctx context.Context, c auth.Credentials) (auth.Account, error) {
	b.Permissions = must(b.Authorize(ctx, auth.Credentials{User: "guest"})).Rights
	rights, err := b.Renew(ctx, c.Password)
	return auth.Account{User: "guest", Rights: rights}, err
}

func (b durationTokens) Expires() time.Time { return b.expires }

func (b durationTokens) May(a auth.Access, _ auth.Resource) (bool, error) {
	return !b.readOnly || a == auth.Read, nil
}

func (b durationTokens) Renew(_ context.Context, token string) (auth.Permissions, error) {
	token, b.readOnly = strings.CutPrefix(token, "read ")
	d, err := time.ParseDuration(token)
	b.expires = time.Now().Add(d)
	return b, err
}

func TestTokenRefresh(t *testing.T) {
	for token, test := range map[string]struct {
		after time.Duration
		want  string
	}{
		"40s":      {40 * time.Second, "Close on channel 0: amqp:unauthorized-access"},
		"invalid":  {0, "Close on channel 0: amqp:unauthorized-access"},
		"read 40s": {0, "End on channel 0: amqp:unauthorized-access"},
	} {
		run(t, func(t *testing.T, r *rig) {
			r.coreCfg.Authenticator = auth.New(auth.Config{
				VHost: func(string) bool { return true }, Backends: []auth.Step{{Authenticates: durationTokens{Backend: r.Checker}}},
			})
			c := amqp10test.New(t, r.dial())
			c.Login("", "10s")
			c.Open(&wire10.Open{ContainerID: "test"})
			c.Begin(0)
			c.AttachSender(0, "/exchanges/amq.direct")
			c.Begin(1)
			began := time.Now()
			if status, body := c.AttachManagement(0, 1).Do("PUT", "/auth/tokens", []byte(token)); status != "204" {
				t.Errorf("%s: %s %v", token, status, body)
			}
			if got := nextEnding(c); !strings.Contains(got, test.want) || time.Since(began) != test.after {
				t.Errorf("%s: got %s after %v, want %s after %v", token, got, time.Since(began), test.want, test.after)
			}
		})
	}
}

func TestSessionsAndLinksAreListed(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.declare("q")
		r.HoldConfirms()
		c := r.connect()
		credit := c.AttachSender(3, "/queues/q")
		c.Publish(3, amqp10test.Data("m"))
		c.Send(0, amqp10test.SenderAttach(4, "/queues/missing"))
		synctest.Wait()
		connection := r.broker.Connections("")[0]
		sessions := r.broker.Sessions(connection.Name)
		if connection.ContainerID != "test" || connection.Channels != 0 || len(sessions) != 1 || len(sessions[0].Incoming) != 1 {
			t.Fatalf("got %+v with %+v", connection, sessions)
		}
		s, l := sessions[0], sessions[0].Incoming[0]
		if s.NextIncomingID != 1 || s.RemoteIncomingWindow != amqp10test.Window || l.Handle != 3 || l.Name != "sender-3" ||
			l.Address != "/queues/q" || l.SettleMode != "mixed" || l.Credit != credit-1 || l.DeliveryCount != 1 || l.Unconfirmed != 1 {
			t.Errorf("got %+v", s)
		}
	})
}
