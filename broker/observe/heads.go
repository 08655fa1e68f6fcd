package observe

import (
	"cmp"
	"context"
	"math"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
)

// headsTime limits the total time that a query spends reading the first message of each queue. A node that took longer could miss the
// query's deadline and be left out of the cluster-wide result.
const headsTime = time.Second

// Heads returns the timestamp property of each queue's first message, in Unix seconds. It covers only queues led by this node. Each queue
// requires a log read, so Heads stops after headsTime and omits the remaining queues.
func (r *Recorder) Heads(ctx context.Context, ids []queue.ID) map[queue.ID]int64 {
	ctx, cancel := context.WithTimeout(ctx, headsTime)
	defer cancel()
	stamps := make(map[queue.ID]int64)
	for _, e := range r.cfg.Engines() {
		heads, err := e.Heads(ctx, ids)
		if err != nil {
			continue // leadership was lost, or time ran out
		}
		for _, h := range heads {
			if v := message.Stored(h.Properties); v.HasTimestamp() {
				stamps[h.Queue] = v.Timestamp
			}
		}
	}
	return stamps
}

// headColumn returns the timestamp of each queue's first message. It queries the groups concurrently, since reads may wait for the disk.
func (r *Recorder) headColumn(ctx context.Context, c *Column) map[uint64]leader.Column {
	vhosts := make(map[string]bool, len(c.VHosts))
	for _, vhost := range c.VHosts {
		vhosts[vhost] = true
	}
	var (
		reading sync.WaitGroup
		mu      sync.Mutex
		groups  = make(map[uint64]leader.Column)
	)
	for group, e := range r.cfg.Engines() {
		reading.Go(func() {
			unread := make(map[queue.ID]bool, len(c.Unread[group]))
			for _, id := range c.Unread[group] {
				unread[id] = true
			}
			include := func(id queue.ID, vhost string) bool { return vhosts[vhost] && (!c.Resume || unread[id]) }
			g, err := e.HeadColumn(ctx, headsTime, include, headValue)
			if err != nil {
				return // leadership was lost
			}
			mu.Lock()
			defer mu.Unlock()
			groups[group] = g
		})
	}
	reading.Wait()
	return groups
}

func headValue(properties []byte) float64 {
	if v := message.Stored(properties); v.HasTimestamp() {
		return cmp.Or(float64(v.Timestamp), math.SmallestNonzeroFloat64)
	}
	return 0
}
