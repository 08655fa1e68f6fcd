package ldap

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/auth"
)

const (
	bindEvery = time.Second // a client's checks that read no entry share one bind for this long
	maxInUse  = 256         // limit on the entries of permissions.inUse
)

// permissions implements auth.Permissions by evaluating a query for every check.
//
// As in RabbitMQ, a check needs a successful bind even if its query reads no entry, so that a user whom the directory has disabled gains
// no further access. Also as in RabbitMQ, a client needs no such bind for access that it is already using.
type permissions struct {
	b    *Backend
	user *user
	tags []string

	boundAt atomic.Pointer[time.Time]
	inUse   auth.Memory[[sha256.Size]byte, struct{}] // digests of the variables of recently granted checks
}

func newPermissions(b *Backend, u *user, tags []string) *permissions {
	r := &permissions{b: b, user: u, tags: tags}
	r.inUse.Max = maxInUse
	return r
}

func (r *permissions) Tags() []string { return r.tags }

func (r *permissions) MayEnter(vhost string) (bool, error) {
	about := map[string]string{"vhost": vhost}
	setIfKnown(about, peerVariable, r.user.address)
	setIfKnown(about, "client_id", r.user.clientID)
	return r.may(r.b.vhost, "vhost", vhost, about)
}

func (r *permissions) May(a auth.Access, on auth.Resource) (bool, error) {
	kind := "queue"
	if on.Exchange {
		kind = "exchange"
	}
	about := map[string]string{"vhost": on.VHost, "resource": kind, "name": on.PermissionName(), "permission": string(a)}
	setIfKnown(about, "client_id", r.user.clientID)
	return r.may(r.b.resource, kind, on.Name, about)
}

func (r *permissions) MayRoute(a auth.Access, exchange auth.Resource, routingKey string) (bool, error) {
	about := map[string]string{"vhost": exchange.VHost, "resource": "topic", "name": exchange.Name, "permission": string(a), "routing_key": routingKey}
	setIfKnown(about, "variable_map.client_id", r.user.clientID)
	return r.may(r.b.topic, "topic", routingKey, about)
}

func (r *permissions) may(query check, what, name string, about map[string]string) (bool, error) {
	ctx, cancel := context.WithTimeout(context.Background(), r.b.cfg.Timeout)
	defer cancel()
	conn := r.b.queryConn(ctx, Login{DN: r.user.dn, Password: r.user.password})
	got := r.b.evaluate(ctx, conn, r.user, query, what, name, about)
	key := sha256.Sum256(fmt.Appendf(nil, "%q", about))
	if conn.tried || (got.certainly(yes) && r.needsBind(key)) {
		err := conn.open()
		if r.b.cfg.AskAs.isClient() && errors.Is(err, errRefused) {
			return false, nil // the directory now rejects the client's login password; this is a denial, not a backend failure
		}
		if err != nil {
			return false, r.b.failed(contextError(ctx, err))
		}
		r.boundAt.Store(new(time.Now()))
	}
	switch {
	case got.certainly(yes):
		r.inUse.Keep(key, struct{}{}, 2*grantTime, time.Time{}) // a busy client repeats the check after grantTime
		return true, nil
	case got.outcome == aborted, got.doubt != nil && !errors.Is(got.doubt, errNoEntry):
		return false, r.b.failed(contextError(ctx, got.doubt))
	}
	return false, nil
}

func (r *permissions) needsBind(key [sha256.Size]byte) bool {
	_, inUse := r.inUse.Find(key)
	last := r.boundAt.Load()
	return !inUse && (last == nil || time.Since(*last) >= bindEvery)
}
