package auth_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/auth/oauth2"
	"github.com/warrenmq/warren/broker/auth/remote"
)

// BenchmarkLogin measures first and repeated logins for each backend. See docs/internals/metadata.md.
func BenchmarkLogin(b *testing.B) {
	const password = "correct horse battery staple"
	user := auth.User{Name: "u", PasswordHash: auth.HashPassword(password, [4]byte{1, 2, 3, 4})}
	users := auth.New(auth.Config{User: func(name string) (auth.User, bool) { return user, name == user.Name }})
	slow := auth.User{Name: "u", PasswordHash: auth.NewPasswordHash(auth.PBKDF2, password), HashingAlgorithm: auth.PBKDF2}
	slowUsers := func() auth.Backend {
		return auth.New(auth.Config{User: func(string) (auth.User, bool) { return slow, true }})
	}
	newTokens, token := tokens(b)
	asked := service(b)
	for _, c := range []struct {
		name, password string
		backend        func() auth.Backend
	}{
		{"stored user", password, always(users)},
		{"stored user with PBKDF2, new", password, slowUsers},
		{"stored user with PBKDF2, again", password, always(slowUsers())},
		{"token, new", token, newTokens},
		{"token, again", token, always(newTokens())},
		{"service, asked", password, always(asked)},
		{"service, cached", password, always(&auth.Cache{Of: asked})},
	} {
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := c.backend().Authenticate(b.Context(), auth.Credentials{User: user.Name, Password: c.password}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func always(backend auth.Backend) func() auth.Backend { return func() auth.Backend { return backend } }

// tokens returns an OAuth 2 backend constructor and a valid token. Each new backend starts with an empty cache.
func tokens(b *testing.B) (backend func() auth.Backend, token string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		b.Fatal(err)
	}
	signed := jwt.NewWithClaims(jwt.SigningMethodES256, jwt.MapClaims{
		"sub": "u", "aud": "warren", "exp": time.Now().Add(time.Hour).Unix(), "scope": "warren.read:*/* warren.write:*/* warren.configure:*/*",
	})
	signed.Header["kid"] = "k"
	if token, err = signed.SignedString(key); err != nil {
		b.Fatal(err)
	}
	return func() auth.Backend {
		made, err := oauth2.New(oauth2.Config{
			Servers: []oauth2.Server{{ID: "warren"}}, Providers: map[string]oauth2.Provider{"": {Keys: map[string]any{"k": &key.PublicKey}}},
		})
		if err != nil {
			b.Fatal(err)
		}
		return made
	}, token
}

// service returns an HTTP backend connected to a local server. The server allows every request.
func service(b *testing.B) auth.Backend {
	there := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "allow") }))
	b.Cleanup(there.Close)
	made, err := remote.New(remote.Config{User: there.URL, VHost: there.URL, Resource: there.URL, Topic: there.URL})
	if err != nil {
		b.Fatal(err)
	}
	return made
}
