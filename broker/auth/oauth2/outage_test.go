package oauth2

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/warrenmq/warren/broker/auth"
)

// unreliable is a provider that can respond late, and can withdraw its keys.
type unreliable struct {
	*provider
	delay     atomic.Int64 // a time.Duration
	withdrawn atomic.Bool
}

func (p *unreliable) RoundTrip(r *http.Request) (*http.Response, error) {
	source := p.provider
	if p.withdrawn.Load() {
		source = &provider{}
	}
	select {
	case <-r.Context().Done():
		return nil, r.Context().Err()
	case <-time.After(time.Duration(p.delay.Load())):
	}
	if r.URL.Path == "/signin" {
		w := httptest.NewRecorder()
		fmt.Fprint(w, `{"authorization_endpoint":"https://provider/login","token_endpoint":"https://provider/token"}`)
		return w.Result(), nil
	}
	return source.RoundTrip(r)
}

// withCachedKeys runs a test in virtual time, after a first login.
func withCachedKeys(t *testing.T, test func(t *testing.T, p *unreliable, b *Backend, login func(kid string) error)) {
	p := &unreliable{provider: newProvider(t)}
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(fetchTime) }) // lets the last fetch end
		cfg := p.config()
		cfg.Providers[""].Client.Transport, cfg.Logger = p, slog.New(slog.DiscardHandler)
		b := backend(t, cfg)
		login := func(kid string) error {
			_, err := b.Authenticate(t.Context(), auth.Credentials{Password: p.sign(t, jwt.SigningMethodES256, kid, p.keys["ec"], nil)})
			return err
		}
		if err := login("ec"); err != nil {
			t.Fatal(err)
		}
		test(t, p, b, login)
	})
}

func TestCachedKeyNeverWaitsForAHangingProvider(t *testing.T) {
	withCachedKeys(t, func(t *testing.T, p *unreliable, b *Backend, login func(string) error) {
		go b.Run(t.Context())
		p.delay.Store(int64(time.Hour))
		for range 100 {
			time.Sleep(7 * time.Second)
			began := time.Now()
			if err := login("ec"); err != nil || time.Since(began) > 0 {
				t.Fatalf("the login took %v: %v", time.Since(began), err)
			}
		}
		// The auth cache must not take an outage for a refusal.
		if err := login("unknown"); !errors.Is(err, auth.ErrUnavailable) {
			t.Errorf("login with an unknown key: %v, want ErrUnavailable", err)
		}
	})
}

func TestWithdrawnKeyStopsWorkingOnAnIdleNode(t *testing.T) {
	withCachedKeys(t, func(t *testing.T, p *unreliable, b *Backend, login func(string) error) {
		go b.Run(t.Context())
		p.delay.Store(int64(3 * time.Second))
		p.withdrawn.Store(true)
		time.Sleep(refreshInterval + fetchTime)
		if login("ec") == nil {
			t.Error("a withdrawn key was accepted")
		}
	})
}

func TestLoginRefreshesOldKeysWithoutRun(t *testing.T) {
	withCachedKeys(t, func(t *testing.T, p *unreliable, _ *Backend, login func(string) error) {
		p.delay.Store(int64(time.Hour))
		time.Sleep(keysAge)
		began := time.Now()
		if err := login("ec"); err != nil || time.Since(began) > oldKeyWait {
			t.Errorf("the login took %v: %v", time.Since(began), err)
		}
		p.delay.Store(0)
		p.withdrawn.Store(true)
		time.Sleep(keysAge + fetchTime)
		if login("ec") == nil {
			t.Error("a withdrawn key was accepted")
		}
	})
}

func TestKeyPublishedDuringAFetchIsFound(t *testing.T) {
	withCachedKeys(t, func(t *testing.T, p *unreliable, b *Backend, login func(string) error) {
		go b.Run(t.Context())
		p.delay.Store(int64(2 * time.Second))
		p.withdrawn.Store(true)
		time.Sleep(2*refreshInterval + 3*time.Second) // the second empty key set is on its way
		p.withdrawn.Store(false)
		if err := login("ec"); err != nil {
			t.Error(err)
		}
	})
}

func TestSignInUsesCachedMetadataWhileTheProviderHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &unreliable{}
		s := NewSignIn(SignInConfig{MetadataURL: "https://provider/signin", Client: &http.Client{Transport: p}})
		for range 3 {
			began := time.Now()
			if _, err := s.Address(t.Context(), "", "", ""); err != nil || time.Since(began) > 0 {
				t.Errorf("the redirect took %v: %v", time.Since(began), err)
			}
			p.delay.Store(int64(time.Hour))
			time.Sleep(2 * keysAge)
		}
		began := time.Now()
		if _, _, err := s.Token(t.Context(), "", "", ""); err == nil || time.Since(began) > fetchTime {
			t.Errorf("the token request took %v: %v", time.Since(began), err)
		}
	})
}
