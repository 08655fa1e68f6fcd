package ldap

import (
	"net"
	"testing"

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
