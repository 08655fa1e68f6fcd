package auth

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"
)

const (
	defaultCacheTime = 15 * time.Second
	cachedMax        = 10_000 // maximum number of cached logins
)

// Cache is a backend that caches the logins and permission checks of another backend. It stores only salted hashes of
// passwords.
type Cache struct {
	Of       Backend
	Time     time.Duration // default 15 s
	Refusals bool          // also cache denials

	once   sync.Once
	salt   [32]byte
	logins Memory[[sha256.Size]byte, login]
}

// login is a cached login result.
type login struct {
	account Account
	err     error
}

// Name returns RabbitMQ's name for the backend.
func (c *Cache) Name() string { return "rabbit_auth_backend_cache" }

// Authenticate returns the cached result, or calls the wrapped backend.
func (c *Cache) Authenticate(ctx context.Context, claim Credentials) (Account, error) {
	return c.login("authenticate", claim, func() (Account, error) { return c.Of.Authenticate(ctx, claim) })
}

// Authorize returns the cached result, or calls the wrapped backend.
func (c *Cache) Authorize(ctx context.Context, claim Credentials) (Account, error) {
	return c.login("authorize", claim, func() (Account, error) { return c.Of.Authorize(ctx, claim) })
}

func (c *Cache) login(what string, claim Credentials, ask func() (Account, error)) (Account, error) {
	key := c.key(what, claim)
	if known, ok := c.logins.Find(key); ok {
		return known.account, known.err
	}
	account, err := ask()
	if err != nil && (!c.Refusals || errors.Is(err, ErrUnavailable)) {
		return account, err
	}
	keep := cmp.Or(c.Time, defaultCacheTime)
	if err == nil {
		account.Rights = CachePermissions(account.Rights, keep, c.Refusals)
	}
	c.logins.Keep(key, login{account, err}, keep, end(account.Rights))
	return account, err
}

// key returns the cache key for credentials. Permissions can depend on the client's address, so the key includes the address.
func (c *Cache) key(what string, claim Credentials) (key [sha256.Size]byte) {
	c.once.Do(func() {
		rand.Read(c.salt[:]) // never fails
		c.logins.Max = cachedMax
	})
	h := hmac.New(sha256.New, c.salt[:])
	fmt.Fprintf(h, "%s %q %q %t %q %q %q %q", what, claim.User, claim.Password, claim.Proven, claim.Address(), claim.Tags, claim.ClientID, claim.VHost)
	h.Sum(key[:0])
	return key
}

// Memory is an expiring cache of at most Max entries. It is ready to use once Max is set.
type Memory[K comparable, V any] struct {
	Max int

	mu    sync.Mutex
	kept  map[K]kept[V]
	swept time.Time
}

type kept[V any] struct {
	value V
	until time.Time
}

// Find returns the cached value for key, unless it has expired.
func (m *Memory[K, V]) Find(key K) (value V, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if found, there := m.kept[key]; there && time.Now().Before(found.until) {
		return found.value, true
	}
	return value, false
}

// Keep caches a value for the duration d, but not beyond end if end is nonzero. Expired entries are removed periodically and when the cache
// is full. If removing them frees no space in a full cache, all entries are dropped.
func (m *Memory[K, V]) Keep(key K, value V, d time.Duration, end time.Time) {
	now := time.Now()
	until := now.Add(d)
	if !end.IsZero() && end.Before(until) {
		until = end
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.kept) >= m.Max || now.Sub(m.swept) > d {
		maps.DeleteFunc(m.kept, func(_ K, old kept[V]) bool { return !now.Before(old.until) })
		m.swept = now
	}
	if m.kept == nil || len(m.kept) >= m.Max {
		m.kept = make(map[K]kept[V])
	}
	m.kept[key] = kept[V]{value, until}
}
