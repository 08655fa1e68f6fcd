package amqp10

import (
	"context"
	"sync"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/xmaps"
)

// As in RabbitMQ, deleting a queue immediately detaches the links that target it and have published to it. A link that has not published
// yet stays attached: it refers to the queue only by name, so it can use a re-created queue.

// queueWatchers maps each queue to the links that have published to it. It is safe for concurrent use.
type queueWatchers struct {
	mu      sync.Mutex
	byQueue map[queue.ID]map[*publisher]struct{}
}

// DefinitionsChanged detaches the publishers of deleted queues. It does not block. The changes must already be
// visible in the core's Definitions.
func (s *Server) DefinitionsChanged(changes []topology.Change) {
	w := &s.watchers
	w.mu.Lock()
	defer w.mu.Unlock()
	notify := func(publishers map[*publisher]struct{}) {
		for p := range publishers {
			p.link.s.c.post(p.checkQueue)
		}
	}
	for _, change := range changes {
		switch change.Kind {
		case topology.QueueRemoved:
			notify(w.byQueue[change.Queue.ID])
		case topology.Reset:
			for _, publishers := range w.byQueue {
				notify(publishers)
			}
		}
	}
}

// watchQueue registers the link to be detached if its target queue is deleted. It is called before the link's first publish.
func (p *publisher) watchQueue() {
	p.watching, p.queueID = true, p.currentQueue()
	c := p.link.s.c
	w := &c.server.watchers
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byQueue[p.queueID] == nil {
		xmaps.Put(&w.byQueue, p.queueID, make(map[*publisher]struct{}))
	}
	w.byQueue[p.queueID][p] = struct{}{}
	c.post(p.checkQueue) // the queue may have been deleted before this link was registered, so check once
}

func (p *publisher) unwatchQueue() {
	if !p.watching {
		return
	}
	w := &p.link.s.c.server.watchers
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.byQueue[p.queueID], p)
	if len(w.byQueue[p.queueID]) == 0 {
		delete(w.byQueue, p.queueID)
	}
}

// currentQueue looks up the target queue by name and returns its ID, or 0 if it does not exist.
func (p *publisher) currentQueue() (id queue.ID) {
	c := p.link.s.c
	c.limits.Definitions.View(func(t *topology.Topology) {
		if q := t.Queue(c.client.Info.VHost, p.to.queue); q != nil {
			id = q.ID
		}
	})
	return id
}

// checkQueue detaches the link if its target queue was deleted after the link published to it.
func (p *publisher) checkQueue(ctx context.Context) {
	if id := p.currentQueue(); id == 0 || id != p.queueID {
		p.link.fail(ctx, queueDeleted(p.link.s.c.client.Info.VHost, p.to.queue))
	}
}

func queueDeleted(vhost, name string) error {
	return linkErrorf(wire10.ResourceDeleted, "queue '%s' in vhost '%s' was deleted", name, vhost)
}
