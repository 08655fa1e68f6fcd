package auth

import (
	"context"
	"fmt"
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
