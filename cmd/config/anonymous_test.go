package config

import (
	"net"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
)

func TestAnonymousLogin(t *testing.T) {
	const enabled = "\nauth_mechanisms.1 = ANONYMOUS"
	for _, c := range []struct {
		lines, password, peer string // the password is that of every user
		want                  string // the user, or "" if the login is refused
	}{
		{"", "guest", "127.0.0.1", "guest"},
		{"", "changed", "127.0.0.1", ""},
		{"", "guest", "192.0.2.1", ""},
		{"loopback_users = none", "guest", "192.0.2.1", "guest"},
		{"auth_mechanisms.1 = PLAIN", "guest", "127.0.0.1", ""},
		{"anonymous_login_user = none", "guest", "127.0.0.1", ""},
		{"anonymous_login_user = guest" + enabled, "changed", "127.0.0.1", ""},
		{"anonymous_login_pass = changed", "changed", "127.0.0.1", "guest"},
		{"anonymous_login_pass = ''", "guest", "127.0.0.1", ""},
		{"anonymous_login_user = a\nanonymous_login_pass = p", "p", "192.0.2.1", ""},
		{"anonymous_login_user = a\nanonymous_login_pass = p" + enabled, "p", "192.0.2.1", "a"},
		{"anonymous_login_user = a\nanonymous_login_pass = p" + enabled, "changed", "192.0.2.1", ""},
		{"anonymous_login_user = a", "p", "192.0.2.1", ""},
		{"anonymous_login_user = a" + enabled, "p", "192.0.2.1", ""},
	} {
		s, err := with(c.lines).load()
		if err != nil {
			t.Fatalf("%q: %v", c.lines, err)
		}
		checker := auth.New(auth.Config{
			User: func(name string) (auth.User, bool) {
				return auth.User{Name: name, PasswordHash: auth.HashPassword(c.password, [4]byte{})}, true
			},
			LoopbackUsers: s.Node.LoopbackUsers, Mechanisms: s.Node.Auth.Mechanisms,
			AnonymousUser: s.Node.Auth.AnonymousUser, AnonymousPassword: s.Node.Auth.AnonymousPassword,
		})
		got := ""
		id, err := checker.Login(t.Context(), auth.Attempt{Mechanism: auth.Anonymous, Peer: &net.TCPAddr{IP: net.ParseIP(c.peer)}})
		if err == nil {
			got = id.Name
		}
		if got != c.want {
			t.Errorf("%+v: logged in as %q, %v", c, got, err)
		}
	}
}

func TestEmptyMQTTDefaultUserRefusesClientsWithoutCredentials(t *testing.T) {
	s, err := with("mqtt.default_user = ''").load()
	if err != nil || s.Node.Protocols.MQTTSettings.AllowAnonymous {
		t.Errorf("anonymous clients are allowed, or %v", err)
	}
}
