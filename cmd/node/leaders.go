package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// remoteLeaders finds the leaders of the groups that have no replica on this node, by querying their replicas.
// It omits a group if no replica claims to lead it within replicaTimeout.
func (n *Node) remoteLeaders() map[uint64]string {
	var (
		queries sync.WaitGroup
		mu      sync.Mutex
		leaders = make(map[uint64]string)
	)
	for _, g := range n.meta.Groups() {
		if _, hosted := n.leaderHere(g.ID); hosted {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), replicaTimeout)
		defer cancel()
		for _, id := range g.Replicas {
			if id == n.self.Node || !n.alive(id) {
				continue
			}
			queries.Go(func() {
				if r, err := n.transports.Replica(ctx, id, g.ID); err == nil && r.State == "leader" {
					cancel() // an unresponsive follower must not delay the result
					mu.Lock()
					defer mu.Unlock()
					leaders[g.ID] = id
				}
			})
		}
	}
	queries.Wait()
	return leaders
}

// leaderCacheTime is how long a result of remoteLeaders is reused at least.
const leaderCacheTime = 100 * time.Millisecond

// leaderCache answers for the leader of any group. A listing asks once per queue, so it reuses remote results.
type leaderCache struct {
	node   *Node
	latest atomic.Pointer[cachedLeaders]
}

type cachedLeaders struct {
	remote  map[uint64]string
	expires time.Time
}

// leader returns the ServerID of a group's leader, or "" if it has none.
func (c *leaderCache) leader(group uint64) string {
	if id, hosted := c.node.leaderHere(group); hosted {
		return id
	}
	cached := c.latest.Load()
	if began := time.Now(); cached == nil || began.After(cached.expires) {
		cached = &cachedLeaders{remote: c.node.remoteLeaders()}
		// A refresh that waited for unresponsive nodes is kept longer, or it would dominate a long listing.
		cached.expires = time.Now().Add(max(leaderCacheTime, 2*time.Since(began)))
		c.latest.Store(cached)
	}
	return cached.remote[group]
}
