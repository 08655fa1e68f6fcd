//go:build system

package auth

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/auth/oauth2"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/idp"
	"github.com/warrenmq/warren/test/live"
)

// tokensOf returns a configuration that accepts tokens from p.
func tokensOf(p *idp.Provider) oauth2.Config {
	return oauth2.Config{Servers: []oauth2.Server{{ID: idp.Audience}}, Providers: map[string]oauth2.Provider{"": {Issuer: p.URL}}}
}

// A client keeps working while the provider rotates the signing key. The client refreshes its token, and is disconnected when the token
// expires.
func TestB11SigningKeyRotation(t *testing.T) {
	t.Parallel()
	p := idp.New(t, true)
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	n := live.Start(t, node.Config{Auth: node.Auth{
		Backends:    []node.Step{{Authenticates: node.OAuth2, Authorizes: node.OAuth2}},
		OAuth2:      tokensOf(p),
		ProviderTLS: map[string]tlsfiles.Client{"": {CA: ca, PartialChain: true}},
	}}, "n1")[0]
	dial := func(token string) (*amqp.Connection, error) {
		return amqp.DialConfig("amqp://"+n.AMQP, amqp.Config{SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "any", Password: token}}, Vhost: "/"})
	}
	declare := func(conn *amqp.Connection, queue string) error {
		ch, err := conn.Channel()
		if err == nil {
			_, err = ch.QueueDeclare(queue, false, false, true, false, nil)
		}
		return err
	}
	old := p.Token(time.Hour)
	conn, err := dial(old)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, header := range []string{"Bearer " + old, "Basic " + base64.StdEncoding.EncodeToString([]byte("any:"+old)), "Bearer " + old + "x"} {
		r, err := http.NewRequest(http.MethodGet, "http://"+n.HTTP+"/api/whoami", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", header)
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		var who struct{ Name string }
		err = json.NewDecoder(answer.Body).Decode(&who)
		answer.Body.Close()
		if known := !strings.HasSuffix(header, "x"); err != nil || known != (who.Name == "anna") || known != (answer.StatusCode == http.StatusOK) {
			t.Errorf("%.7s over HTTP: %s, %+v, %v", header, answer.Status, who, err)
		}
	}
	p.Rotate("second")
	if err := declare(conn, "anna-1"); err != nil {
		t.Errorf("after the rotation: %v", err)
	}
	if err := declare(conn, "bob-1"); err == nil {
		t.Error("a user-specific scope grants access to another user's resource")
	}
	other, err := dial(p.Token(time.Hour))
	if err != nil {
		t.Fatalf("with the second key: %v", err)
	}
	other.Close()
	if late, err := dial(old); err == nil {
		late.Close()
		t.Error("a token signed with the retired key was accepted")
	}
	if err := conn.UpdateSecret(p.Token(time.Hour), "renewed"); err != nil {
		t.Fatal(err)
	}
	if err := declare(conn, "anna-2"); err != nil {
		t.Errorf("with the new token: %v", err)
	}
	closed := conn.NotifyClose(make(chan *amqp.Error, 1))
	if err := conn.UpdateSecret(p.Token(15*time.Second), "renewed"); err != nil {
		t.Fatal(err)
	}
	select {
	case told := <-closed:
		if told == nil || told.Code != 320 {
			t.Errorf("closed with %v", told)
		}
	case <-time.After(5 * time.Minute):
		t.Error("the connection is still open after the token expired")
	}
}

// The test follows the authorization code flow that both Warren's and RabbitMQ's management UI use.
func TestAuthorizationCodeLogin(t *testing.T) {
	p := idp.New(t, false)
	n := live.Start(t, node.Config{
		Auth: node.Auth{
			Backends: []node.Step{{}, {Authenticates: node.OAuth2, Authorizes: node.OAuth2}},
			OAuth2:   tokensOf(p),
		},
		Management: node.Management{SignIn: []oauth2.SignInConfig{{Server: idp.Audience, ClientID: "page", Provider: p.URL}}},
	}, "n1")[0]
	page := "http://" + n.HTTP + "/"
	ask := func(method, path string, form url.Values, authorization string, into any) int {
		t.Helper()
		r, err := http.NewRequest(method, page+path, strings.NewReader(form.Encode()))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Authorization", authorization)
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		if err := json.NewDecoder(answer.Body).Decode(into); err != nil {
			t.Fatal(err)
		}
		return answer.StatusCode
	}
	var how struct{ Providers []struct{ Resource string } }
	ask(http.MethodGet, "login.json", nil, "", &how)
	if len(how.Providers) != 1 || how.Providers[0].Resource != idp.Audience {
		t.Errorf("%+v", how)
	}
	const secret = "a secret of the browser's"
	challenge := sha256.Sum256([]byte(secret))
	var at *url.URL
	browser := http.Client{CheckRedirect: func(r *http.Request, _ []*http.Request) error { at = r.URL; return nil }}
	answer, err := browser.Get(page + "login?" + url.Values{"resource": {idp.Audience}, "page_url": {page}, "state": {"s"}, "code_challenge": {base64.RawURLEncoding.EncodeToString(challenge[:])}}.Encode())
	if err != nil {
		t.Fatal(err)
	}
	answer.Body.Close()
	if answer.StatusCode != http.StatusOK || at.Host != n.HTTP || at.Path != "/" || at.Query().Get("state") != "s" {
		t.Fatalf("the browser ends at %v: %s", at, answer.Status)
	}
	trade := url.Values{"code": {at.Query().Get("code")}, "code_verifier": {secret}, "resource": {idp.Audience}, "page_url": {page}}
	type person struct{ Name string }
	var in struct {
		User  person
		Token struct {
			Value string
			Lasts float64 `json:"expires_in"`
		}
	}
	if code := ask(http.MethodPost, "api/login", trade, "", &in); code != http.StatusOK || in.Token.Lasts != 3600 || in.User.Name != "anna" {
		t.Fatalf("%d %+v", code, in)
	}
	var who person
	if code := ask(http.MethodGet, "api/whoami", nil, "Bearer "+in.Token.Value, &who); code != http.StatusOK || who.Name != "anna" {
		t.Errorf("%d %+v", code, who)
	}
	if code := ask(http.MethodPost, "api/login", trade, "", &in); code != http.StatusUnauthorized {
		t.Errorf("reusing a code returned status %d", code)
	}
}
