//go:build linux

package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/test/internal/wait"
)

// consumerConnectionsPerNode limits the consumers' connections. All queues on one connection were declared through its node.
const consumerConnectionsPerNode = 4

// load holds the connected publishers and consumers of a workload.
type load struct {
	workload   Workload
	topology   Topology
	body       []byte
	clients    []Messenger
	publishers []*publisher
	fail       context.CancelCauseFunc // used by callbacks to cancel the load with an error

	published, confirmed, delivered atomic.Int64
}

type publisher struct {
	publish PublishFunc
	keys    []string
	nextKey int
	window  chan struct{}  // one element per message in flight
	sentAt  chan time.Time // the intended send times of the unconfirmed messages
	latency histogram      // no lock: while messages are in flight, only the confirm callback uses it
}

// withLoad connects a workload's clients to existing queues, runs the callback, and disconnects the clients.
func withLoad(ctx context.Context, c Cluster, w Workload, t Topology, use func(context.Context, *load) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	l := &load{workload: w, topology: t, body: make([]byte, w.Size), fail: fail}
	rand.Read(l.body) // never fails
	err := l.connectPublishers(c)
	if err == nil && !t.NoConsumer {
		err = l.connectConsumers(ctx, c)
	}
	if err == nil {
		err = use(ctx, l)
	}
	return errors.Join(err, closeAll(l.clients))
}

// connect opens a connection to a queue's leader. If Workload.Apart is set, it connects to the given follower (1 or 2) instead.
func (l *load) connect(c Cluster, queue, follower int, clientID string) (Messenger, error) {
	node := l.topology.Leader(queue)
	if l.workload.Apart {
		node = (node + follower) % Nodes
	}
	client, err := dial(c, l.topology, node, clientID)
	if err != nil {
		return nil, err
	}
	l.clients = append(l.clients, client)
	return client, nil
}

func (l *load) connectPublishers(c Cluster) error {
	w, t := l.workload, l.topology
	for i := range w.Publishers {
		client, err := l.connect(c, i%t.Queues, 1, fmt.Sprintf("%s-publisher-%d", t.Name, i))
		if err != nil {
			return err
		}
		p := &publisher{keys: t.routingKeys(i, w.Publishers), window: make(chan struct{}, w.Window), sentAt: make(chan time.Time, w.Window)}
		if p.publish, err = client.Publisher(t, w.Window, func(err error) { l.onConfirm(p, err) }); err != nil {
			return err
		}
		l.publishers = append(l.publishers, p)
	}
	return nil
}

func (l *load) connectConsumers(ctx context.Context, c Cluster) error {
	perNode := consumerConnectionsPerNode
	if l.workload.UsesEveryNode() {
		perNode = 1
	}
	clients := make([]Messenger, min(l.topology.Queues, perNode*l.topology.nodes()))
	for i := range clients {
		var err error
		if clients[i], err = l.connect(c, i, 2, l.topology.id(i)); err != nil {
			return err
		}
	}
	return wait.Parallel(len(clients), func(i int) error {
		for queue := i; queue < l.topology.Queues; queue += len(clients) {
			if err := clients[i].Consume(ctx, l.topology, queue, l.onDelivery); err != nil {
				return err
			}
		}
		return nil
	})
}

func (l *load) onConfirm(p *publisher, err error) {
	if err != nil {
		l.fail(err)
		return
	}
	p.latency.add(time.Since(<-p.sentAt))
	<-p.window
	l.confirmed.Add(1)
}

func (l *load) onDelivery(err error) {
	if err != nil {
		l.fail(err)
		return
	}
	if l.topology.Transient { // transient workloads have one publisher and no confirms, so treat each delivery as a confirm
		<-l.publishers[0].window
		l.confirmed.Add(1)
	}
	l.delivered.Add(1)
}

// publish runs all publishers for the given duration. A publisher stops early once it has sent `limit` messages.
func (l *load) publish(ctx context.Context, duration time.Duration, limit int) error {
	ctx, cancel := context.WithTimeout(ctx, duration)
	defer cancel()
	return wait.Parallel(len(l.publishers), func(i int) error { return l.runPublisher(ctx, i, limit) })
}

func (l *load) runPublisher(ctx context.Context, i, limit int) (err error) {
	p := l.publishers[i]
	var pace *pacer
	if l.workload.Rate > 0 {
		offset := time.Duration(i) * time.Second / time.Duration(l.workload.Rate*len(l.publishers)) // the publishers take turns
		if pace, err = newPacer(l.workload.Rate, offset); err != nil {
			return err
		}
		defer pace.timer.Close()
	}
	for sent := 0; sent < limit && ctx.Err() == nil; sent++ {
		select {
		case p.window <- struct{}{}:
		case <-ctx.Done():
			return nil
		}
		if pace != nil {
			due, err := pace.next()
			if err != nil {
				return err
			}
			p.sentAt <- due
		} else if !l.topology.Transient {
			p.sentAt <- time.Now()
		}
		if err := p.publish(p.keys[p.nextKey], l.body); err != nil {
			return fmt.Errorf("publish: %w", err)
		}
		p.nextKey = (p.nextKey + 1) % len(p.keys)
		l.published.Add(1)
	}
	return nil
}

// drain waits until every published message is confirmed and delivered.
func (l *load) drain(ctx context.Context) error {
	messages := l.published.Load()
	deliveries := messages * l.topology.deliveriesPerMessage()
	for l.confirmed.Load() < messages || l.delivered.Load() < deliveries {
		if err := wait.Sleep(ctx, 5*time.Millisecond); err != nil {
			return fmt.Errorf("got %d of %d confirms and %d of %d deliveries: %w", l.confirmed.Load(), messages, l.delivered.Load(), deliveries, err)
		}
	}
	return context.Cause(ctx)
}

// count returns the number of messages that share the measured cost. No messages may be in flight.
func (l *load) count() int64 {
	if l.workload.UsesEveryNode() {
		return l.confirmed.Load()
	}
	return max(l.confirmed.Load(), l.delivered.Load())
}

// reset clears the statistics. No messages may be in flight.
func (l *load) reset() {
	l.published.Store(0)
	l.confirmed.Store(0)
	l.delivered.Store(0)
	for _, p := range l.publishers {
		p.latency = histogram{}
	}
}

// latency returns the confirm latencies of all publishers. No messages may be in flight.
func (l *load) latency() *histogram {
	var all histogram
	for _, p := range l.publishers {
		all.merge(&p.latency)
	}
	return &all
}
