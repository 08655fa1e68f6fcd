package auth

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"
)

// impersonator is the tag of users that may publish under another's name.
const impersonator = "impersonator"

// Identity is a client that has logged in. What it may do is asked anew with each
// use, and all backends that authorize it must agree. It is constant.
type Identity struct {
	Name   string
	peer   net.Addr
	vhost  func(name string) bool
	known  Rights // by the word of who has authenticated it: for its tags alone; may be nil
	grants []grant
}

// grant is what one backend lets the user do.
type grant struct {
	backend     string
	permissions Rights
}

// Trusted is who may do everything: the operator of this machine, who has no name among the
// users. vhost says which vhosts exist.
func Trusted(name string, vhost func(name string) bool) *Identity {
	return &Identity{Name: name, vhost: vhost}
}

// InternalIdentity returns the identity of an internal user, without a login. A user that does not exist has no
// permissions. clientID is that of an MQTT client, or "".
func (c *Checker) InternalIdentity(user, clientID string) *Identity {
	return &Identity{Name: user, vhost: c.cfg.VHost, grants: []grant{{c.Name(), &stored{c, user, clientID}}}}
}

// Internal reports whether the permissions of an internal user apply to the client, without a cache in between.
func (id *Identity) Internal() bool {
	return slices.ContainsFunc(id.grants, func(g grant) bool {
		s, ok := g.permissions.(*stored)
		return ok && s.user == id.Name
	})
}

// Tags are the user's, by the word of who has authenticated it and of all who authorize it.
func (id *Identity) Tags() (tags []string) {
	add := func(rights Rights) {
		for _, tag := range rights.Tags() {
			if !slices.Contains(tags, tag) {
				tags = append(tags, tag)
			}
		}
	}
	if id.known != nil {
		add(id.known)
	}
	for _, g := range id.grants {
		add(g.permissions)
	}
	return tags
}

// Impersonates tells whether the user may publish under another's user-id (G8).
func (id *Identity) Impersonates() bool { return slices.Contains(id.Tags(), impersonator) }

// VHostAccess refuses a vhost that does not exist or that the user has no permission in.
func (id *Identity) VHostAccess(vhost string) error {
	if !id.vhost(vhost) {
		return &Error{Kind: ErrNotAllowed, Text: fmt.Sprintf("vhost %s not found", vhost)}
	}
	return id.check(ErrNotAllowed, func(r Rights) (bool, error) { return r.MayEnter(vhost) }, func() string {
		return fmt.Sprintf("access to vhost '%s' refused for user '%s'", vhost, id.Name)
	})
}

// CheckAccess refuses what the user may not do with a resource.
func (id *Identity) CheckAccess(a Access, r Resource) error {
	return id.check(ErrRefused, func(rights Rights) (bool, error) { return rights.May(a, r) }, func() string {
		return fmt.Sprintf("%s access to %v refused for user '%s'", a, r, id.Name)
	})
}

// CheckAnyAccess refuses when no kind of access is granted, which is what a passive declare needs.
func (id *Identity) CheckAnyAccess(r Resource) error {
	var err error
	for _, a := range [...]Access{Read, Write, Configure} { // the last refusal is told
		if err = id.CheckAccess(a, r); err == nil {
			return nil
		}
	}
	return err
}

// CheckTopicAccess refuses a routing key of a topic exchange that the user is kept
// from (K12). Its caller has checked access to the exchange itself, and that it is a
// topic exchange.
func (id *Identity) CheckTopicAccess(a Access, exchange Resource, routingKey string) error {
	return id.check(ErrRefused, func(r Rights) (bool, error) { return r.MayRoute(a, exchange, routingKey) }, func() string {
		return fmt.Sprintf("%s access to topic '%s' in exchange '%s' in vhost '%s' refused for user '%s'",
			a, routingKey, exchange.Name, exchange.VHost, id.Name)
	})
}

// AnyTopic tells whether the user is kept from no routing key of a topic exchange. Only of
// stored rights is that known beforehand: others are taken to confine it.
func (id *Identity) AnyTopic(exchange Resource) bool {
	return !slices.ContainsFunc(id.grants, func(g grant) bool {
		s, known := g.permissions.(*stored)
		return !known || s.confined(exchange)
	})
}

// check asks all backends, and refuses with text when one does not grant it.
func (id *Identity) check(kind error, granted func(Rights) (bool, error), text func() string) error {
	for _, g := range id.grants {
		ok, err := granted(g.permissions)
		if ok && err == nil {
			continue
		}
		refusal := &Error{Kind: kind, Text: text()}
		if told, is := errors.AsType[*Refusal](err); is {
			refusal.Text += " by backend " + g.backend + ": " + told.Text
		} else if err != nil {
			refusal.Text += ", backend " + g.backend + " returned an error"
			refusal.Reason = err.Error()
		}
		return refusal
	}
	return nil
}

// Expires is when the first of its rights ends, or the zero time.
func (id *Identity) Expires() (at time.Time) {
	for _, g := range id.grants {
		if e, ok := g.permissions.(Expiring); ok {
			if end := e.Expires(); !end.IsZero() && (at.IsZero() || end.Before(at)) {
				at = end
			}
		}
	}
	return at
}

// Renew is the same client with its next secret (B19). Of users whose credentials do
// not expire any will do.
func (id *Identity) Renew(ctx context.Context, secret string) (*Identity, error) {
	next := *id
	next.grants = slices.Clone(id.grants)
	for i, g := range id.grants {
		e, ok := g.permissions.(Expiring)
		if !ok {
			continue
		}
		rights, err := e.Renew(ctx, secret)
		if err != nil {
			return nil, &Error{Kind: ErrNotAllowed, Text: "New secret was refused by one of the backends", Reason: err.Error()}
		}
		next.grants[i].permissions = rights
		if ofSecret(g.permissions) {
			next.known = nil // a tag that the former secret gave must not outlive it
		}
	}
	return &next, nil
}
