package auth

import (
	"context"
	"crypto/sha256"
	"errors"
	"time"
)

// maxCachedChecks limits the cached permission checks of one client.
const maxCachedChecks = 256

// maxCachedKey is the longest routing key that the cache stores as it is. An MQTT topic can have 64 KiB, and the cache's memory is not counted.
const maxCachedKey = 255

// cachedPermissions caches the results of permission checks.
type cachedPermissions struct {
	Permissions
	time     time.Duration
	refusals bool
	results  Memory[checkKey, checkResult]
}

var _ Expiring = (*cachedPermissions)(nil)

type checkKey struct {
	access     Access // "" for vhost access
	resource   Resource
	topic      bool
	digest     bool // routingKey is the SHA-256 digest of a long key
	routingKey string
}

type checkResult struct {
	granted bool
	err     error
}

// CachePermissions wraps r in a cache whose entries expire after d. It is meant for backends that check permissions over a
// network. Denials are cached only if refusals is true, and errors are never cached.
func CachePermissions(r Permissions, d time.Duration, refusals bool) Permissions {
	if inner, is := r.(*cachedPermissions); is {
		r = inner.Permissions // replace the existing cache instead of wrapping it, or results could stay cached for both TTLs combined
	}
	return &cachedPermissions{Permissions: r, time: d, refusals: refusals, results: Memory[checkKey, checkResult]{Max: maxCachedChecks}}
}

func (r *cachedPermissions) MayEnter(vhost string) (bool, error) {
	return r.check(checkKey{resource: Resource{VHost: vhost}}, func() (bool, error) { return r.Permissions.MayEnter(vhost) })
}

func (r *cachedPermissions) May(a Access, on Resource) (bool, error) {
	return r.check(checkKey{access: a, resource: on}, func() (bool, error) { return r.Permissions.May(a, on) })
}

func (r *cachedPermissions) MayRoute(a Access, exchange Resource, routingKey string) (bool, error) {
	q := checkKey{access: a, resource: exchange, topic: true, routingKey: routingKey}
	if len(routingKey) > maxCachedKey {
		sum := sha256.Sum256([]byte(routingKey))
		q.digest, q.routingKey = true, string(sum[:])
	}
	return r.check(q, func() (bool, error) { return r.Permissions.MayRoute(a, exchange, routingKey) })
}

func (r *cachedPermissions) check(q checkKey, ask func() (bool, error)) (bool, error) {
	if known, ok := r.results.Find(q); ok {
		return known.granted, known.err
	}
	granted, err := ask()
	_, refused := errors.AsType[*Refusal](err)
	if failed := err != nil && !refused; failed || (!granted && !r.refusals) {
		return granted, err
	}
	r.results.Keep(q, checkResult{granted, err}, r.time, r.Expires())
	return granted, err
}

// Expires returns when the underlying permissions expire.
func (r *cachedPermissions) Expires() time.Time { return end(r.Permissions) }

// end returns the expiry time of r, or zero if it has none.
func end(r Permissions) time.Time {
	if e, ok := r.(Expiring); ok {
		return e.Expires()
	}
	return time.Time{}
}

// Renew renews the underlying permissions and starts with an empty cache.
func (r *cachedPermissions) Renew(ctx context.Context, secret string) (Permissions, error) {
	next := r.Permissions
	if e, ok := r.Permissions.(Expiring); ok {
		var err error
		if next, err = e.Renew(ctx, secret); err != nil {
			return nil, err
		}
	}
	return CachePermissions(next, r.time, r.refusals), nil
}

// fromSecret reports whether r, or the value that r caches, comes from a renewable secret such as an OAuth 2 token.
func fromSecret(r Permissions) bool {
	if kept, is := r.(*cachedPermissions); is {
		r = kept.Permissions
	}
	_, is := r.(Expiring)
	return is
}
