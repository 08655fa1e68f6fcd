package mqtt

import (
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/topicfilter"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/consume"
	"github.com/warrenmq/warren/internal/inflight"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
)

const (
	// feedCredit is the byte credit of the consumer on a feed's queue, which carries a node's QoS 0 messages for one virtual host.
	feedCredit = 1 << 20
	// feedMaxBytes limits a feed's queue. If the node cannot keep up, the oldest messages are dropped.
	feedMaxBytes = 64 << 20
	// feedMaxLength limits the number of messages in a feed's queue. Small messages reach this limit before feedMaxBytes.
	feedMaxLength = 1_000_000
	// feedPoll is how often catchUp checks on a feed that is behind.
	feedPoll = 5 * time.Millisecond
)

// A feed serves QoS 0 subscriptions for clean sessions. A node has one feed per virtual host. The feed receives each message once through a
// transient queue, and uses a filter tree to find the matching clients. Clients share the queue and its bindings, so subscribing rarely
// changes the definitions, and a reconnect storm does not load the meta group.
type feed struct {
	server *Server
	vhost  string

	opened chan struct{} // closed when queue, sub and err are set
	queue  *topology.Queue
	sub    core.Subscription
	err    error

	bindings feedBindings // guarded by feeds.mu

	mu      sync.Mutex
	filters topicfilter.Filters[*[]*feedEntry]
	conns   map[*conn]int // number of subscriptions per connection
	failed  error
	decoder convert.Decoder
	serial  uint64 // identifies the message being delivered
}

var _ consume.Sink = (*feed)(nil)

// feedEntry is one subscription in a feed.
type feedEntry struct {
	feed    *feed
	conn    *conn
	filter  string
	binding *feedBinding
	index   int // position in its filter's list
}

// open declares and consumes the feed's queue.
func (f *feed) open() {
	defer close(f.opened)
	s := f.server
	name := "mqtt-feed-" + core.RandomName()
	result, err := s.change(context.Background(), topology.DeclareQueue{Queue: topology.Queue{
		VHost: f.vhost, Name: name, Exclusive: true, Owner: name,
		Arguments: topology.Arguments{"x-max-length-bytes": int64(feedMaxBytes), "x-max-length": int64(feedMaxLength)},
	}})
	if err != nil {
		f.err = fmt.Errorf("declare this node's queue for QoS 0 subscriptions: %w", quotaError(err))
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.node.CallTimeout)
	defer cancel()
	f.queue = result.Queue
	f.mu.Lock() // keeps Deliver from running before f.sub is set; no deadlock, since the queue has no bindings or messages yet
	defer f.mu.Unlock()
	consumer := leader.Consumer{Tag: consumerTag, NoAck: true, Messages: -1, Bytes: feedCredit}
	if f.sub, err = s.broker.Subscribe(ctx, f.queue.ID, consumer, inflight.Unlimited, f); err != nil { // Deliver charges each payload
		f.err = fmt.Errorf("consume from this node's queue for QoS 0 subscriptions: %w", err)
	}
}

// close deletes the feed's queue. If that fails, the queue is deleted when the node restarts.
func (f *feed) close() {
	<-f.opened
	if f.queue == nil {
		return
	}
	if f.err == nil {
		f.sub.Release(leader.Ack)
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout) // use a short timeout, so that a node without a majority still stops promptly
	defer cancel()
	if err := f.server.deleteQueue(ctx, f.queue); err != nil {
		f.server.node.Logger.Warn("cannot delete the unused queue for QoS 0 subscriptions", "vhost", f.vhost, "queue", f.queue.Name, "error", err)
	}
}

func (f *feed) add(e *feedEntry) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failed != nil {
		return f.failed
	}
	list, ok := f.filters.Get(e.filter)
	if !ok {
		list = new([]*feedEntry)
		f.filters.Set(e.filter, list)
	}
	e.index, *list = len(*list), append(*list, e)
	f.conns[e.conn]++
	return nil
}

// remove ends a subscription. It does nothing for nil.
func (e *feedEntry) remove() {
	if e == nil {
		return
	}
	f := e.feed
	defer f.server.feeds.release(f, e.binding)
	f.mu.Lock()
	defer f.mu.Unlock()
	list, _ := f.filters.Get(e.filter)
	entries, last := *list, len(*list)-1
	entries[e.index] = entries[last]
	entries[e.index].index, entries[last] = e.index, nil
	*list = entries[:last]
	if last == 0 {
		f.filters.Delete(e.filter)
	}
	xmaps.Add(&f.conns, e.conn, -1)
}

// Deliver implements consume.Sink. It offers every message to the matching clients, once per client.
func (f *feed) Deliver(ds []leader.Delivery) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var bytes int64
	for i := range ds {
		bytes += ds[i].Cost()
		shared := sharePayload(f.server.node.Memory, f.vhost, ds[i].Cost())
		m, now := f.decoder.Decode(&ds[i].Message), time.Now()
		f.serial++
		f.filters.Match(m.Topic, func(list *[]*feedEntry) {
			for _, e := range *list {
				if c := e.conn; c.feedSerial != f.serial {
					c.feedSerial = f.serial
					if c.box.offer(&m, shared, now) {
						c.core.TraceDelivery(f.queue.Name, &ds[i].Message, false)
					}
				}
			}
		})
		shared.release()
	}
	f.sub.Credit(0, bytes)
}

func (*feed) Overtaken(uint64, bool) {}

// catchUp waits until every message now in the feed's queue has been offered to the feed's clients.
func (f *feed) catchUp(ctx context.Context) error {
	type position struct{ offered, ready uint64 }
	for target := uint64(math.MaxUint64); ; {
		response := make(chan position, 1)
		f.sub.Drain(true, func(d leader.Drained) {
			f.mu.Lock()
			defer f.mu.Unlock()
			response <- position{f.serial, d.Ready}
		})
		select {
		case p := <-response:
			target = min(target, p.offered+p.ready)
			if p.offered >= target {
				return nil
			}
		case <-ctx.Done():
			return ctx.Err()
		}
		wait.Sleep(ctx, feedPoll)
	}
}

// Cancelled implements consume.Sink. It disconnects the feed's clients. A new feed is created when they subscribe again.
func (f *feed) Cancelled(error) {
	f.server.feeds.forget(f)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failed = packet.Errorf(packet.ImplementationSpecificError, "this node's queue for QoS 0 subscriptions was deleted")
	for c := range f.conns {
		c.stop(f.failed)
	}
}
