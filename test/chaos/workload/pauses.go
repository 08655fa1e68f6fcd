package workload

import (
	"context"
	"net/http"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
)

const (
	// pausedQueue stays paused until the final drain. toggledQueue is paused and resumed repeatedly.
	pausedQueue  = "paused"
	toggledQueue = "toggled"
	togglePeriod = time.Second
)

// pauses returns the workload that pauses two queues while they have consumers.
func (c *Clients) pauses() feature {
	return feature{
		queues: []queue{
			{name: pausedQueue, home: 1, publisher: 2, period: time.Second,
				readers: []reader{{nodes: []int{1, 3}, rules: history.Rules{Deferred: true}, early: true}}},
			{name: toggledQueue, home: 2, publisher: 3, period: slowPeriod, readers: on(history.Rules{Ordered: true}, 1)},
		},
		setUp: func(ctx context.Context) error { return c.pauseQueue(ctx, 1, pausedQueue) },
		clients: []func(context.Context){
			func(ctx context.Context) {
				select {
				case <-c.stopping:
					c.resumeQueue(ctx, 1, pausedQueue)
				case <-ctx.Done():
				}
			},
			func(ctx context.Context) {
				// A pause request that failed may still take effect later, so resume the queue once more after the final drain starts.
				for node, last := 1, false; !last && sleep(ctx, togglePeriod); node = c.after(node, 1) {
					if last = c.isDraining(); !last && c.pauseQueue(ctx, node, toggledQueue) == nil {
						sleep(ctx, togglePeriod)
					}
					c.resumeQueue(ctx, c.after(node, 1), toggledQueue)
				}
			},
		},
	}
}

func (c *Clients) pauseQueue(ctx context.Context, node int, queue string) error {
	_, err := c.callAPI(ctx, node, http.MethodPut, "/api/queues/%2F/"+queue+"/pause", "")
	if err == nil {
		c.rec.Record(history.Event{Type: history.QueuePaused, Queue: queue, Node: node})
	}
	return err
}

// resumeQueue tries all nodes in turn until the queue is resumed.
func (c *Clients) resumeQueue(ctx context.Context, node int, queue string) {
	c.rec.Record(history.Event{Type: history.QueueResuming, Queue: queue})
	for ok := true; ok; ok, node = sleep(ctx, retryDelay), c.after(node, 1) {
		e := history.Event{Type: history.QueueResumed, Queue: queue, Node: node}
		if c.recordCall(ctx, e, http.MethodPut, "/api/queues/%2F/"+queue+"/resume", "") == history.OK {
			return
		}
	}
}
