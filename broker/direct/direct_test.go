package direct

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// rig holds a Dialer for a test broker that has a queue named "q".
type rig struct {
	*coretest.Broker
	dialer *Dialer
	guest  *auth.Identity
}

func newRig(t *testing.T) *rig {
	b := coretest.New(t)
	cfg := b.Config()
	guest, err := cfg.Authenticator.Login(t.Context(), auth.Attempt{Mechanism: "PLAIN", Response: []byte("\x00guest\x00guest")})
	if err != nil {
		t.Fatal(err)
	}
	dialer := New(coretest.Run(t, cfg))
	if _, err := b.Apply(t.Context(), topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "q", Durable: true}}); err != nil {
		t.Fatal(err)
	}
	return &rig{b, dialer, guest}
}

func (r *rig) open(t *testing.T, id *auth.Identity) *Client {
	t.Helper()
	c, err := r.dialer.Open(t.Context(), id, "here", "/")
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestPublishIsConfirmedAndCanBeFetched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		c := r.open(t, r.guest)
		properties, err := wire.Properties{AppID: "a"}.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		large := strings.Repeat("x", 300_000) // larger than an AMQP frame
		for _, body := range []string{"", "small", large} {
			if routed, err := c.Publish(&Message{RoutingKey: "q", Properties: properties, Body: []byte(body)}); !routed || err != nil {
				t.Fatalf("routed %v, %v", routed, err)
			}
		}
		if routed, err := c.Publish(&Message{RoutingKey: "nowhere", Properties: properties, Body: []byte(large)}); routed || err != nil {
			t.Fatalf("to no queue: routed %v, %v", routed, err)
		}
		for i, body := range []string{"", "small", large} {
			m, ok, err := c.Get("q", false)
			if err != nil || !ok || string(m.Body) != body || m.RoutingKey != "q" || string(m.Properties) != string(properties) || m.Remaining != uint32(2-i) {
				t.Fatalf("message %d: %d bytes of %q, %d are left, %v %v", i, len(m.Body), m.RoutingKey, m.Remaining, ok, err)
			}
		}
		if _, ok, err := c.Get("q", false); ok || err != nil {
			t.Fatalf("get from an empty queue: %v, %v", ok, err)
		}
		c.Close()
		again := r.open(t, r.guest) // unacknowledged messages are requeued before Close returns
		defer again.Close()
		if m, ok, err := again.Get("q", true); err != nil || !ok || !m.Redelivered || m.Remaining != 2 {
			t.Fatalf("after Close: %+v, %v, %v", m, ok, err)
		}
	})
}

func TestBrokerErrorsReachTheCaller(t *testing.T) {
	r := newRig(t)
	for name, c := range map[string]struct {
		do   func(*Client) error
		code uint16
		text string
	}{
		"no queue": {func(c *Client) error { _, _, err := c.Get("none", true); return err }, 404, "NOT_FOUND - no queue 'none' in vhost '/'"},
		"no exchange": {func(c *Client) error {
			_, err := c.Publish(&Message{Exchange: "none", Properties: []byte{0, 0}})
			return err
		}, 404, "NOT_FOUND - no exchange 'none' in vhost '/'"},
	} {
		client := r.open(t, r.guest)
		var closed *Closed
		if err := c.do(client); !errors.As(err, &closed) || closed.Code != c.code || closed.Text != c.text {
			t.Errorf("%s: %v", name, err)
		}
		client.Close()
	}
	var closed *Closed
	if _, err := r.dialer.Open(t.Context(), r.guest, "here", "none"); !errors.As(err, &closed) || closed.Code != 530 {
		t.Errorf("no vhost: %v", err)
	}
}

func TestDirectClientEnforcesPermissions(t *testing.T) {
	r := newRig(t)
	r.Allow("", "", "")
	c := r.open(t, r.guest)
	defer c.Close()
	var closed *Closed
	if _, _, err := c.Get("q", true); !errors.As(err, &closed) || closed.Code != 403 {
		t.Errorf("a user without permission: %v", err)
	}
	operator := r.open(t, auth.Trusted("local", func(vhost string) bool { return vhost == "/" }))
	defer operator.Close()
	if _, _, err := operator.Get("q", true); err != nil {
		t.Errorf("the operator: %v", err)
	}
}

func TestClientStopsWhenContextIsCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.HoldConfirms()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		c, err := r.dialer.Open(ctx, r.guest, "here", "/")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		time.AfterFunc(50*time.Millisecond, cancel)
		if _, err := c.Publish(&Message{RoutingKey: "q", Properties: []byte{0, 0}}); err == nil {
			t.Error("Publish returned without a confirm")
		}
	})
}
