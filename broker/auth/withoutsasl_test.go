package auth

import (
	"errors"
	"testing"
)

func TestLoginWithoutSASL(t *testing.T) {
	newChecker := func(anonymous string) *Checker {
		return New(Config{
			User: func(name string) (User, bool) {
				return User{Name: name, PasswordHash: HashPassword("secret", [saltBytes]byte{})}, true
			},
			TopicPermission: func(string, string, string) (TopicPermission, bool) {
				return TopicPermission{Write: `^devices\.{client_id}\.`}, true
			},
			Mechanisms: []string{AMQPlain}, AnonymousUser: anonymous,
		})
	}
	c := newChecker("")
	for _, tc := range []struct {
		clientID, key string
		allowed       bool
	}{
		{"a.1", "devices.a.1.state", true},
		{"a.1", "devices.ax1.state", false},
		{".*", "devices.b.state", false},
		{"", "devices..state", false},
	} {
		id, err := c.Login(t.Context(), Attempt{WithoutSASL: true, Mechanism: Plain, User: "u", Password: "secret", ClientID: tc.clientID})
		if err != nil {
			t.Fatal(err)
		}
		if err := id.CheckTopicAccess(Write, Resource{}, tc.key); (err == nil) != tc.allowed {
			t.Errorf("client %q, key %q: got %v, want allowed = %v", tc.clientID, tc.key, err, tc.allowed)
		}
	}
	for _, a := range []Attempt{{Mechanism: Plain, User: "u", Password: "wrong"}, {Mechanism: Plain, User: "u"}, {Mechanism: External}} {
		a.WithoutSASL = true
		if _, err := c.Login(t.Context(), a); !errors.Is(err, ErrRefused) {
			t.Errorf("Login(%+v) = %v, want a refusal", a, err)
		}
	}
	anonymous := Attempt{WithoutSASL: true, Mechanism: Anonymous}
	if _, err := c.Login(t.Context(), anonymous); err == nil {
		t.Error("an anonymous login succeeded without an anonymous user")
	}
	if id, err := newChecker("nobody").Login(t.Context(), anonymous); err != nil || id.Name != "nobody" {
		t.Errorf("anonymous login = %v, %v", id, err)
	}
}
