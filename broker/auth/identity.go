package auth

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/internal/errcode"
)

// impersonator is the tag that lets a user publish with another user's user-id.
const impersonator = "impersonator"

// Identity is an authenticated client. Permissions are checked on every use, and each of the client's authorization
// backends must grant access. An Identity is immutable.
type Identity struct {
	Name   string
	vhost  func(name string) bool
	known  Permissions // the authentication backend's permissions, used only for tags; may be nil
	grants []grant
}

// grant holds the permissions from one backend.
type grant struct {
	backend     string
	permissions Permissions
}

// Trusted returns an Identity with all permissions for the local operator, who is not a stored user. The vhost
// callback reports whether a virtual host exists.
func Trusted(name string, vhost func(name string) bool) *Identity {
	return &Identity{Name: name, vhost: vhost}
}

// InternalIdentity returns the identity of an internal user without authenticating the user. A nonexistent user has no permissions.
// clientID is the MQTT client ID, or "".
func (c *Checker) InternalIdentity(user, clientID string) *Identity {
	return &Identity{Name: user, vhost: c.cfg.VHost, grants: []grant{{c.Name(), &stored{c, user, clientID}}}}
}

// Internal reports whether the internal backend is one of the client's authorization backends. It does not count if wrapped in a Cache.
func (id *Identity) Internal() bool {
	return slices.ContainsFunc(id.grants, func(g grant) bool {
		s, ok := g.permissions.(*stored)
		return ok && s.user == id.Name
	})
}

// Tags returns the user's tags from the authentication backend and all authorization backends.
func (id *Identity) Tags() (tags []string) {
	add := func(rights Permissions) {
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

// Impersonates reports whether the user may publish with another user's user-id (compatibility row G8).
func (id *Identity) Impersonates() bool { return slices.Contains(id.Tags(), impersonator) }

// VHostAccess returns an error if the vhost does not exist or the user has no access to it.
func (id *Identity) VHostAccess(vhost string) error {
	if !id.vhost(vhost) {
		return errcode.VHostNotFound.Wrap(&Error{Kind: ErrNotAllowed, Text: fmt.Sprintf("vhost %s not found", vhost)})
	}
	err := id.check(ErrNotAllowed, func(r Permissions) (bool, error) { return r.MayEnter(vhost) }, func() string {
		return fmt.Sprintf("access to vhost '%s' refused for user '%s'", vhost, id.Name)
	})
	return errcode.AccessRefused.Wrap(err)
}

// CheckAccess returns an error if the user lacks the given access to a resource.
func (id *Identity) CheckAccess(a Access, r Resource) error {
	err := id.check(ErrRefused, func(rights Permissions) (bool, error) { return rights.May(a, r) }, func() string {
		return fmt.Sprintf("%s access to %v refused for user '%s'", a, r, id.Name)
	})
	if err == nil {
		return nil
	}
	return errcode.With(err, errcode.Details{Code: errcode.AccessRefused, Resource: r.inErrors()})
}

// CheckAnyAccess returns an error if the user has no permission at all on the resource. Passive declares use this check.
func (id *Identity) CheckAnyAccess(r Resource) error {
	var err error
	for _, a := range [...]Access{Read, Write, Configure} { // if all three checks fail, report the Configure error, which comes last
		if err = id.CheckAccess(a, r); err == nil {
			return nil
		}
	}
	return err
}

// CheckTopicAccess returns an error if topic permissions deny the routing key (compatibility row K12). Call it only for a topic exchange,
// and only after checking the user's access to the exchange.
func (id *Identity) CheckTopicAccess(a Access, exchange Resource, routingKey string) error {
	err := id.check(ErrRefused, func(r Permissions) (bool, error) { return r.MayRoute(a, exchange, routingKey) }, func() string {
		return fmt.Sprintf("%s access to topic '%s' in exchange '%s' in vhost '%s' refused for user '%s'",
			a, routingKey, exchange.Name, exchange.VHost, id.Name)
	})
	if err == nil {
		return nil
	}
	return errcode.With(err, errcode.Details{Code: errcode.TopicRefused, Resource: exchange.inErrors()})
}

// AnyTopic reports whether the user may use every routing key on a topic exchange. Only the internal backend can know
// this in advance, so the result is false with any other backend.
func (id *Identity) AnyTopic(exchange Resource) bool {
	return !slices.ContainsFunc(id.grants, func(g grant) bool {
		s, known := g.permissions.(*stored)
		return !known || s.hasTopicPermission(exchange)
	})
}

// check calls granted with each backend's permissions. On a denial or failure, it returns an error with the given kind and text.
func (id *Identity) check(kind error, granted func(Permissions) (bool, error), text func() string) error {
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

// Expires returns the earliest expiry time of the user's permissions, or zero if there is none.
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

// Renew returns the client's Identity for a new secret (compatibility row B19). If the current credentials do not
// expire, any secret is accepted.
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
		if fromSecret(g.permissions) {
			next.known = nil // drop the tags that came from the old secret
		}
	}
	return &next, nil
}

// OperatorIdentity returns the identity of the control socket's user, who has all permissions in one virtual host. Unlike a Trusted
// identity, it has the administrator and impersonator tags. The exists callback reports whether a virtual host exists.
func OperatorIdentity(name, vhost string, exists func(name string) bool) *Identity {
	return &Identity{Name: name, vhost: exists, grants: []grant{{"control socket", operatorRights{vhostRights{vhost: vhost}}}}}
}

type operatorRights struct{ vhostRights }

func (operatorRights) Tags() []string { return []string{"administrator", impersonator} }

// VHostIdentity returns an identity with full access to one virtual host and no other access. The identity belongs to no user. If
// impersonates is set, it may publish with any user-id.
func (c *Checker) VHostIdentity(name, vhost string, impersonates bool) *Identity {
	return &Identity{Name: name, vhost: c.cfg.VHost, grants: []grant{{c.Name(), vhostRights{vhost, impersonates}}}}
}

type vhostRights struct {
	vhost        string
	impersonates bool
}

func (r vhostRights) Tags() []string {
	if r.impersonates {
		return []string{impersonator}
	}
	return nil
}

func (r vhostRights) MayEnter(vhost string) (bool, error) { return vhost == r.vhost, nil }

func (r vhostRights) May(_ Access, resource Resource) (bool, error) {
	return r.MayEnter(resource.VHost)
}

func (r vhostRights) MayRoute(_ Access, exchange Resource, _ string) (bool, error) {
	return r.MayEnter(exchange.VHost)
}
