package oauth2

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/warrenmq/warren/broker/auth"
)

// logIn authenticates with a token whose default claims are overridden by change.
func (p *provider) logIn(t *testing.T, b *Backend, change jwt.MapClaims) (auth.Account, error) {
	t.Helper()
	return b.Authenticate(t.Context(), auth.Credentials{Password: p.sign(t, jwt.SigningMethodEdDSA, "ed", p.keys["ed"], change)})
}

func TestClockSkewIsToleratedForTokenStartButNotForExpiry(t *testing.T) {
	p := newProvider(t)
	synctest.Test(t, func(t *testing.T) {
		b := backend(t, p.config())
		for _, c := range []struct {
			claim   string
			seconds int64
			want    error
		}{{"nbf", 60, nil}, {"nbf", 61, jwt.ErrTokenNotValidYet}, {"iat", 60, nil}, {"exp", 1, nil}, {"exp", 0, jwt.ErrTokenExpired}, {"exp", -30, jwt.ErrTokenExpired}} {
			if _, err := p.logIn(t, b, jwt.MapClaims{c.claim: time.Now().Unix() + c.seconds}); !errors.Is(err, c.want) {
				t.Errorf("%s in %d s: %v, want %v", c.claim, c.seconds, err, c.want)
			}
		}
	})
}

func TestEmptyScopePrefixOverridesTheDefault(t *testing.T) {
	p := newProvider(t)
	cfg := p.config()
	cfg.Servers[0].NoScopePrefix = true
	account, err := p.logIn(t, backend(t, cfg), jwt.MapClaims{"scope": "tag:monitoring warren.tag:administrator"})
	if err != nil || strings.Join(account.Rights.Tags(), " ") != "monitoring" {
		t.Errorf("%+v, %v", account, err)
	}
}

func TestIssuerMismatchIsLoggedOrRejected(t *testing.T) {
	p := newProvider(t)
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		cfg := p.config()
		cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		lenient := backend(t, cfg)
		cfg.Servers[0].VerifyIssuer = true
		strict := backend(t, cfg)
		for _, c := range []struct {
			issuer   any
			matches  bool
			after    time.Duration
			warnings int
		}{
			{"https://provider/realm", true, 0, 0}, {"https://provider/realm/", true, 0, 0},
			{"https://provider/realm2", false, 0, 1}, {nil, false, 0, 1}, {7, false, issuerWarningInterval, 2},
		} {
			time.Sleep(c.after)
			claims := jwt.MapClaims{"iss": c.issuer}
			if _, err := p.logIn(t, lenient, claims); err != nil {
				t.Errorf("iss %v: %v", c.issuer, err)
			}
			if _, err := p.logIn(t, strict, claims); (err == nil) != c.matches || (err != nil && !errors.Is(err, jwt.ErrTokenInvalidIssuer)) {
				t.Errorf("iss %v with VerifyIssuer: %v", c.issuer, err)
			}
			if got := strings.Count(log.String(), "level=WARN"); got != c.warnings {
				t.Errorf("iss %v: %d warnings, want %d", c.issuer, got, c.warnings)
			}
		}
		cfg.Providers[""] = Provider{KeysURL: "https://provider/keys"}
		if err := cfg.Validate(); err == nil {
			t.Error("VerifyIssuer is accepted without an issuer")
		}
	})
}
