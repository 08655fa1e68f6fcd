package auth

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

// Name returns RabbitMQ's name for the internal backend.
func (c *Checker) Name() string { return "rabbit_auth_backend_internal" }

// Authenticate checks the password of a stored user.
func (c *Checker) Authenticate(ctx context.Context, claim Credentials) (Account, error) {
	if claim.Proven {
		return c.Authorize(ctx, claim)
	}
	u, known := c.cfg.User(claim.User)
	match, err := c.passwords.check(ctx, &u, claim.Password) // check unknown users too, so timing does not reveal which users exist (except with PBKDF2)
	if err != nil {
		return Account{}, err
	}
	if !known || !match {
		return Account{}, fmt.Errorf("user '%s' - invalid credentials", claim.User)
	}
	return c.account(claim), nil
}

// Authorize returns the permissions of a stored user.
func (c *Checker) Authorize(_ context.Context, claim Credentials) (Account, error) {
	if _, known := c.cfg.User(claim.User); !known {
		return Account{}, fmt.Errorf("user '%s' - invalid credentials", claim.User)
	}
	return c.account(claim), nil
}

func (c *Checker) account(claim Credentials) Account {
	return Account{claim.User, &stored{c, claim.User, claim.ClientID}}
}

// stored implements Permissions by looking up a stored user's current permissions.
type stored struct {
	c        *Checker
	user     string
	clientID string
}

func (s *stored) Tags() []string {
	u, _ := s.c.cfg.User(s.user)
	return u.Tags
}

func (s *stored) MayEnter(vhost string) (bool, error) {
	_, ok := s.c.cfg.Permission(s.user, vhost)
	return ok, nil
}

func (s *stored) May(a Access, r Resource) (bool, error) {
	p, ok := s.c.cfg.Permission(s.user, r.VHost)
	return ok && s.c.grants(p.expression(a), r.PermissionName()), nil
}

func (s *stored) hasTopicPermission(exchange Resource) bool {
	if s.c.cfg.TopicPermission == nil {
		return false
	}
	_, ok := s.c.cfg.TopicPermission(s.user, exchange.VHost, exchange.Name)
	return ok
}

func (s *stored) MayRoute(a Access, exchange Resource, routingKey string) (bool, error) {
	if s.c.cfg.TopicPermission == nil {
		return true, nil
	}
	p, ok := s.c.cfg.TopicPermission(s.user, exchange.VHost, exchange.Name)
	return !ok || s.c.grants(expand(p.expression(a), s.user, exchange.VHost, s.clientID), routingKey), nil
}

// verified is a short-lived cache of successful password checks for stored users. It holds no passwords. Each entry
// is tied to the stored hash, so a password change takes effect immediately.
type verified struct {
	salt  [32]byte
	right Memory[[sha256.Size]byte, struct{}]

	// To compute a PBKDF2 hash, a login takes the byName lock for its user name and then the hashing lock. The hashing lock limits a
	// brute-force attack to one CPU core. The byName lock makes a flood of attempts on one account wait in its own line, so it delays only
	// the few accounts that share that lock.
	hashing fifoLock
	byName  [64]fifoLock
	names   maphash.Seed
}

type fifoLock chan struct{}

func (t fifoLock) take(ctx context.Context) error {
	if !wait.Send(ctx, t, struct{}{}) {
		return fmt.Errorf("%w: timed out waiting for other password checks to finish: %w", ErrUnavailable, ctx.Err())
	}
	return nil
}

func (t fifoLock) end() { <-t }

func newVerified() *verified {
	v := &verified{hashing: make(fifoLock, 1), names: maphash.MakeSeed()}
	for i := range v.byName {
		v.byName[i] = make(fifoLock, 1)
	}
	v.right.Max = cachedMax
	rand.Read(v.salt[:]) // never fails
	return v
}

// check verifies a user's password and caches a success. It returns ErrUnavailable if ctx ends while waiting for its turn to hash.
func (v *verified) check(ctx context.Context, u *User, password string) (bool, error) {
	key := v.key(u, password)
	if _, ok := v.right.Find(key); ok {
		return true, nil
	}
	if u.HashingAlgorithm == PBKDF2 {
		for _, t := range []fifoLock{v.byName[maphash.String(v.names, u.Name)%uint64(len(v.byName))], v.hashing} {
			if err := t.take(ctx); err != nil {
				return false, err
			}
			defer t.end()
		}
		if _, ok := v.right.Find(key); ok { // a concurrent login may have verified the password meanwhile
			return true, nil
		}
	}
	if !u.CheckPassword(password) {
		return false, nil
	}
	v.right.Keep(key, struct{}{}, defaultCacheTime, time.Time{})
	return true, nil
}

func (v *verified) key(u *User, password string) [sha256.Size]byte {
	b := append(make([]byte, 0, 256), v.salt[:]...)
	b = append(binary.AppendUvarint(b, uint64(len(u.HashingAlgorithm))), u.HashingAlgorithm...)
	b = append(binary.AppendUvarint(b, uint64(len(u.PasswordHash))), u.PasswordHash...)
	return sha256.Sum256(append(b, password...))
}
