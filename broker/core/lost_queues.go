package core

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/consume"
)

// The cluster deletes the transient queues of a node that it has declared dead. If that node was only paused or cut off, its clients are
// still connected. Most libraries declare their queues again only after a lost connection, so the node closes the affected connections.
// A consumer on another node is only canceled, as it is in RabbitMQ when the queue's node goes down.

// maxUsedQueues limits the transient queues that are tracked for one client. A client with more is assumed to use all of them.
const maxUsedQueues = 64

// usedQueues lists the transient queues of this node that a client has declared or consumed from. It may include deleted queues, because
// their IDs are never reused.
type usedQueues struct {
	ids []queue.ID
	all bool
}

// hostedQueues tracks the transient queues of this process, to find the clients of those that are lost.
type hostedQueues struct {
	home leader.EdgeID

	mu   sync.Mutex // also guards Client.used
	live map[queue.ID]*topology.Queue
	lost map[queue.ID]string // the names of the queues in the latest loss
}

func (h *hostedQueues) hosts(q *topology.Queue) bool {
	return q != nil && q.Home != "" && q.Home == h.home.Node && q.HomeEpoch == h.home.Epoch
}

// apply follows changes of the definitions, and returns the number of queues that they report as lost.
func (h *hostedQueues) apply(changes []topology.Change) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	var lost []*topology.Queue
	var beforeReset map[queue.ID]*topology.Queue
	for _, c := range changes {
		switch {
		case c.Kind == topology.Reset:
			beforeReset, h.live = h.live, make(map[queue.ID]*topology.Queue)
		case !h.hosts(c.Queue):
		case c.Kind == topology.QueueAdded:
			h.live[c.Queue.ID] = c.Queue
			// A snapshot does not say why a queue is missing. A dead node loses all its queues, so one survivor rules that out.
			if beforeReset[c.Queue.ID] != nil {
				beforeReset = nil
			}
		case c.Kind == topology.QueueRemoved:
			if delete(h.live, c.Queue.ID); c.Lost {
				lost = append(lost, c.Queue)
			}
		}
	}
	for _, q := range beforeReset {
		lost = append(lost, q)
	}
	if len(lost) > 0 {
		h.lost = make(map[queue.ID]string, len(lost))
		for _, q := range lost {
			h.lost[q.ID] = q.Name
		}
	}
	return len(lost)
}

// use adds a queue to a client's list. It reports whether the queue has been lost since the client looked it up.
func (h *hostedQueues) use(u *usedQueues, id queue.ID) (lost bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, lost = h.lost[id]; lost || u.all || slices.Contains(u.ids, id) {
		return lost
	}
	if len(u.ids) == maxUsedQueues {
		u.ids = slices.DeleteFunc(u.ids, func(id queue.ID) bool {
			_, lost := h.lost[id]
			return h.live[id] == nil && !lost
		})
	}
	if u.all = len(u.ids) == maxUsedQueues; !u.all {
		u.ids = append(u.ids, id)
	}
	return false
}

// lossOf returns the reason to close a client because of the latest loss, or nil.
func (h *hostedQueues) lossOf(u *usedQueues) *Error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, id := range u.ids {
		if name, lost := h.lost[id]; lost {
			return queueLost(name)
		}
	}
	if u.all {
		return nodeFailure("this node's non-durable queues were deleted while it was unreachable; reconnect and declare them again")
	}
	return nil
}

// queueLost puts the name last, because AMQP 0-9-1 truncates long texts.
func queueLost(name string) *Error {
	return nodeFailure(fmt.Sprintf("a queue was deleted while this node was unreachable; reconnect and declare '%s' again", name))
}

// dependOn makes the loss of q close the connection, if q is a transient queue of this node. q may be nil.
func (c *Client) dependOn(q *topology.Queue) {
	if c.request == nil && !c.Info.Internal && c.b.hosted.hosts(q) && c.b.hosted.use(&c.used, q.ID) {
		c.Disconnect(queueLost(q.Name))
	}
}

// closeClientsOfLostQueues does not block. It logs one line for all clients, because it delays the meta group's next entry.
func (b *Broker) closeClientsOfLostQueues(changes []topology.Change) {
	queues, closed := b.hosted.apply(changes), 0
	if queues == 0 {
		return
	}
	for _, c := range b.named("") {
		if reason := b.hosted.lossOf(&c.used); reason != nil {
			c.conn.Disconnect(reason)
			closed++
		}
	}
	b.cfg.Logger.Warn("exclusive and non-durable queues were deleted while this node was unreachable; closing their connections",
		"queues", queues, "closed_connections", closed)
}

// unusedQueueSink is the sink of a consumer that keeps an auto-delete or expiring queue alive. If this node is unreachable, the queue's
// leader drops the consumer and deletes the queue as unused. That is also a loss that this node has caused.
type unusedQueueSink struct {
	consume.Sink
	k *Subscriber
}

func (s unusedQueueSink) Cancelled(err error) {
	if errors.Is(err, leader.ErrNotResumed) {
		s.k.session.c.Disconnect(queueLost(s.k.Queue.Name))
	}
	s.Sink.Cancelled(err)
}
