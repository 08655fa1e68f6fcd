package ldap

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
)

func TestTopicQueriesGetTheMQTTClientID(t *testing.T) {
	// An anonymous bind sends no request, so the server only has to accept connections.
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	b, err := New(Config{
		Servers: []string{"127.0.0.1"}, Port: server.Addr().(*net.TCPAddr).Port, AskAs: Login{Anonymous: true},
		Topic: `{match, "${routing_key}", "^d/${variable_map.client_id}$"}`,
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		clientID, key string
		want          bool
	}{{"a.b", "d/a.b", true}, {"a.b", "d/axb", false}, {"other", "d/a.b", false}, {"", "d/", false}} {
		account, err := b.Authorize(t.Context(), auth.Credentials{User: "anna", Proven: true, ClientID: tt.clientID})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := account.Rights.MayRoute(auth.Write, auth.Resource{VHost: "/", Name: "amq.topic", Exchange: true}, tt.key); got != tt.want {
			t.Errorf("client %q, routing key %q: got %v, %v", tt.clientID, tt.key, got, err)
		}
	}
}

func TestOnlyAccessInUseOutlastsTheDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, err := New(Config{Servers: []string{"127.0.0.1"}, Connections: 1, Timeout: time.Second})
		if err != nil {
			t.Fatal(err)
		}
		b.slots <- struct{}{} // every bind times out before it dials
		r := newPermissions(b, &user{name: "anna"}, nil)
		r.boundAt.Store(new(time.Now()))
		for i, step := range []struct {
			after time.Duration
			queue string
			want  bool
		}{{0, "a", true}, {grantTime, "a", true}, {0, "b", false}, {grantTime, "a", true}, {2 * grantTime, "a", false}} {
			time.Sleep(step.after)
			if got, err := r.May(auth.Read, auth.Resource{VHost: "/", Name: step.queue}); got != step.want || errors.Is(err, auth.ErrUnavailable) == got {
				t.Errorf("step %d: got %v, %v; want %v", i, got, err, step.want)
			}
		}
	})
}
