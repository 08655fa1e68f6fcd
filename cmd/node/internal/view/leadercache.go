package view

import (
	"sync/atomic"
	"time"
)

// leaderCacheTime is the minimum time for which a result of RemoteLeaders is cached.
const leaderCacheTime = 100 * time.Millisecond

// LeaderCache finds the leader of any group. It caches the responses of other nodes, because listing queues needs one lookup per queue.
type LeaderCache struct {
	View   *View
	latest atomic.Pointer[cachedLeaders]
}

type cachedLeaders struct {
	remote  map[uint64]string
	expires time.Time
}

// Leader returns the ServerID of a group's leader, or "" if it has none.
func (c *LeaderCache) Leader(group uint64) string {
	if id, hosted := c.View.LeaderHere(group); hosted {
		return id
	}
	cached := c.latest.Load()
	if began := time.Now(); cached == nil || began.After(cached.expires) {
		cached = &cachedLeaders{remote: c.View.RemoteLeaders()}
		// Cache the result of a slow lookup for longer. Otherwise a long listing would spend most of its time on repeated timeouts.
		cached.expires = time.Now().Add(max(leaderCacheTime, 2*time.Since(began)))
		c.latest.Store(cached)
	}
	return cached.remote[group]
}
