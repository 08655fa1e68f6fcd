package auth

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// counted implements Backend and Permissions, and counts method calls.
type counted struct {
	err           error
	granted       bool
	logins, asked int
}

func (*counted) Name() string { return "counted" }

func (c *counted) Authenticate(_ context.Context, claim Credentials) (Account, error) {
	c.logins++
	return Account{claim.User, c}, c.err
}

func (c *counted) Authorize(ctx context.Context, claim Credentials) (Account, error) {
	return c.Authenticate(ctx, claim)
}

func (c *counted) ask() (bool, error)                              { c.asked++; return c.granted, c.err }
func (c *counted) Tags() []string                                  { return []string{"counted"} }
func (c *counted) MayEnter(string) (bool, error)                   { return c.ask() }
func (c *counted) May(Access, Resource) (bool, error)              { return c.ask() }
func (c *counted) MayRoute(Access, Resource, string) (bool, error) { return c.ask() }

func TestB12CachedLogins(t *testing.T) {
	away := fmt.Errorf("%w: it is away", ErrUnavailable)
	for _, tt := range []struct {
		name     string
		err      error
		refusals bool
		want     int // number of backend calls for three logins; the cache entry expires before the third login
	}{
		{"accepted login", nil, false, 2},
		{"rejected login", errors.New("no"), false, 3},
		{"rejected login, with denials cached", errors.New("no"), true, 2},
		{"unavailable backend", away, true, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := &counted{err: tt.err}
			cache := &Cache{Of: b, Refusals: tt.refusals}
			claim := Credentials{User: "anna", Password: "geheim"}
			for _, wait := range []time.Duration{0, defaultCacheTime - 1, 1} {
				time.Sleep(wait)
				if account, err := cache.Authenticate(t.Context(), claim); !errors.Is(err, tt.err) || (err == nil && account.User != "anna") {
					t.Errorf("%s: %+v, %v", tt.name, account, err)
				}
			}
			if b.logins != tt.want {
				t.Errorf("%s: asked %d times, want %d", tt.name, b.logins, tt.want)
			}
		})
	}
}

func TestB12DifferentCredentialsMissTheCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &counted{}
		cache := &Cache{Of: b}
		for i, claim := range []Credentials{
			{User: "anna", Password: "geheim"}, {User: "anna", Password: "falsch"}, {User: "anna", Proven: true}, {User: "bob", Password: "geheim"},
			{User: "anna", Password: "geheim", Peer: &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)}}, {User: `anna" "geheim`},
		} {
			for range 2 {
				if _, err := cache.Authenticate(t.Context(), claim); err != nil || b.logins != i+1 {
					t.Errorf("%+v: asked %d times, %v", claim, b.logins, err)
				}
			}
		}
		for i := range 2 * cachedMax {
			if _, err := cache.Authorize(t.Context(), Credentials{User: fmt.Sprint(i)}); err != nil {
				t.Fatal(err)
			}
		}
		if n := len(cache.logins.kept); n > cachedMax {
			t.Errorf("%d logins are kept", n)
		}
	})
}

func TestB12CachedPermissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &counted{granted: true}
		r := CachePermissions(CachePermissions(b, time.Hour, true), time.Minute, false)
		resource := Resource{VHost: "/", Name: "q"}
		questions := []func() (bool, error){
			func() (bool, error) { return r.MayEnter("/") },
			func() (bool, error) { return r.May(Read, resource) },
			func() (bool, error) { return r.May(Write, resource) },
			func() (bool, error) { return r.MayRoute(Write, resource, "k") },
			func() (bool, error) { return r.MayRoute(Write, resource, "") },
		}
		round := func(want bool, asked int) {
			t.Helper()
			b.asked = 0
			for _, ask := range questions {
				if ok, _ := ask(); ok != want {
					t.Errorf("granted: %t", ok)
				}
			}
			if b.asked != asked {
				t.Errorf("asked %d times, want %d", b.asked, asked)
			}
		}
		round(true, len(questions))
		b.granted = false
		round(true, 0)
		time.Sleep(time.Minute)
		round(false, len(questions))
		round(false, len(questions)) // denials are not cached
		b.granted = true
		round(true, len(questions))
		for i := range 2 * maxCachedChecks {
			r.MayRoute(Write, resource, fmt.Sprint(i))
		}
		if n := len(r.(*cachedPermissions).results.kept); n > maxCachedChecks {
			t.Errorf("%d answers are kept", n)
		}
	})
}

// expiringRights implements Permissions with an expiry time.
type expiringRights struct {
	*counted
	end time.Time
}

func (e expiringRights) Expires() time.Time                                 { return e.end }
func (e expiringRights) Renew(context.Context, string) (Permissions, error) { return e, nil }

// Renewing a secret drops the old secret's tags, even if the old secret never expires.
func TestB19UpdatingASecretDropsUserTagsGrantedByTheOldSecret(t *testing.T) {
	for name, c := range map[string]struct {
		rights Permissions
		stay   bool
	}{
		"with an expiry time": {expiringRights{&counted{}, time.Now().Add(time.Hour)}, false},
		"without one":         {expiringRights{&counted{}, time.Time{}}, false},
		"and remembered":      {CachePermissions(expiringRights{&counted{}, time.Time{}}, time.Minute, false), false},
		"not from a secret":   {&counted{}, true},
		"which are cached":    {CachePermissions(&counted{}, time.Minute, false), true},
	} {
		id := &Identity{known: &counted{}, grants: []grant{{"", c.rights}}}
		if next, err := id.Renew(t.Context(), "next"); err != nil || (next.known != nil) != c.stay {
			t.Errorf("%s: %+v, %v", name, next, err)
		}
	}
}

func TestB12CacheEntriesExpireWithCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &counted{granted: true}
		r := CachePermissions(expiringRights{b, time.Now().Add(time.Second)}, time.Minute, true)
		for _, want := range []int{1, 1, 2} {
			r.MayEnter("/")
			if b.asked != want {
				t.Errorf("asked %d times, want %d", b.asked, want)
			}
			time.Sleep(time.Second / 2)
		}
	})
}

// Both the authentication backend and the authorization backend contribute tags.
func TestB12TwoBackends(t *testing.T) {
	known := &counted{}
	c := New(Config{
		User: func(name string) (User, bool) {
			return User{Name: name, Tags: []string{"impersonator"}}, name == "anna"
		},
		Permission: func(user, vhost string) (Permission, bool) {
			return Permission{user, vhost, "", "", ".*"}, true
		},
		VHost:    func(string) bool { return true },
		Backends: []Step{{Authenticates: &Cache{Of: known}, Authorizes: []Backend{nil}}},
	})
	id, err := c.LoginPassword(t.Context(), "anna", "any", nil)
	if err != nil {
		t.Fatal(err)
	}
	if tags := fmt.Sprint(id.Tags()); tags != "[counted impersonator]" {
		t.Errorf("tags %s", tags)
	}
	if id.CheckAccess(Read, Resource{Name: "q"}) != nil || id.CheckAccess(Write, Resource{Name: "q"}) == nil || known.asked > 0 {
		t.Error("rights are not those of the backend that authorizes")
	}
	if _, err := c.LoginPassword(t.Context(), "bob", "any", nil); err == nil {
		t.Error("one that the second backend does not know is let in")
	}
}
