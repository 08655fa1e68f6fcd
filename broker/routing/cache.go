package routing

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// A Cache is cleared when it exceeds either limit.
const (
	maxCachedRoutes = 512
	maxCachedQueues = 16 << 10 // total queue IDs across all cached routes
)

// maxCachedKey keeps the routing keys of long MQTT topics out of a Cache, whose memory is not counted.
const maxCachedKey = 255

// admitEvery makes the cache store the result of only one in this many misses. A frequent route misses often, so it is still cached soon,
// while a routing key that is used only once rarely costs an insertion.
const admitEvery = 4

// Cache caches the routes of one channel, so that a repeated route costs one lookup and no lock. A result stays valid
// until an exchange on its path changes. Cache is not safe for concurrent use.
type Cache struct {
	table  *Table
	vhost  string
	routes map[routeKey]*route
	queues int        // total queue IDs in routes
	missed int        // cache misses; see admitEvery
	fresh  []queue.ID // buffer for the result of the last miss
}

type routeKey struct{ exchange, key string }

// route is a cached result. It is valid until x or a downstream exchange changes. Routes to hidden delay or history queues are not cached.
type route struct {
	x          *exchange
	definition *topology.Exchange
	generation uint64
	queues     []queue.ID
	check      *queue.DuplicateCheck
	selective  []*subscription
}

// NewCache returns an empty cache for publishing in a vhost.
func NewCache(t *Table, vhost string) *Cache { return &Cache{table: t, vhost: vhost} }

// Route is like Table.Route, for the cache's vhost. The result's slices are shared: they must not be modified, and are valid
// only until the next call. Route does not retain its string arguments.
func (c *Cache) Route(exchange, key string, also []string, m Message) Result {
	at := routeKey{exchange, key}
	r := request{key: key, also: also, message: m}
	if len(also) > 0 || len(key) > maxCachedKey {
		out, _, _, _ := c.find(exchange, &r)
		return out
	}
	old := c.routes[at]
	if old != nil && old.generation == old.x.generation.Load() {
		return Result{Exchange: old.definition, Queues: old.queues, DuplicateCheck: old.check, selective: old.selective}
	}
	out, x, generation, keep := c.find(exchange, &r)
	switch {
	case old != nil && keep:
		c.queues += len(c.fresh) - len(old.queues)
		*old = route{x, out.Exchange, generation, append(old.queues[:0], c.fresh...), out.DuplicateCheck, out.selective}
	case old != nil:
		c.queues -= len(old.queues)
		delete(c.routes, at)
	case keep:
		c.missed++
		if c.missed%admitEvery == 0 {
			c.admit(at, &route{x, out.Exchange, generation, slices.Clone(c.fresh), out.DuplicateCheck, out.selective})
		}
	}
	if c.queues > maxCachedQueues {
		c.routes, c.queues = nil, 0
	}
	return out
}

// find handles a cache miss. It queries the table and stores the queues in c.fresh. It also returns the exchange's generation and whether
// to cache the result.
func (c *Cache) find(name string, r *request) (out Result, x *exchange, generation uint64, keep bool) {
	out.Queues = c.fresh[:0]
	c.table.mu.RLock()
	defer c.table.mu.RUnlock()
	v := c.table.vhosts[c.vhost]
	if v == nil {
		return Result{}, nil, 0, false
	}
	x = v.exchanges[name]
	if x == nil {
		return Result{}, nil, 0, false
	}
	on := c.table.route(v, x, r, &out)
	c.fresh = out.Queues
	return out, x, x.generation.Load(), on == 0 && len(c.fresh) <= maxCachedQueues/4
}

func (c *Cache) admit(at routeKey, r *route) {
	if c.routes == nil || len(c.routes) >= maxCachedRoutes {
		c.routes, c.queues = make(map[routeKey]*route), 0
	}
	c.routes[routeKey{strings.Clone(at.exchange), strings.Clone(at.key)}] = r
	c.queues += len(r.queues)
}
