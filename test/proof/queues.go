package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	manyQueues      = 20_000
	manyQueuesShort = 1_000
	declaresLimit   = 1_000            // minimum declares per second
	deliverLimit    = 5 * time.Second  // time limit for all queues to resume deliveries after a node is killed
	coldLimit       = 30 * time.Second // time limit for all queues to resume deliveries after a full cluster restart
	manyCPULimit    = 5.0              // percent of a core, per idle node
	manyRSSLimit    = 1 << 30          // bytes per node
	declarers       = 128              // number of channels that declare queues concurrently
	fleetHeartbeat  = 10 * time.Second
	fleetSize       = 24               // number of consumer connections, and of publisher connections
	settleLimit     = 60 * time.Second // time limit for leadership to return to the preferred nodes
)

// queues tests a cluster with many replicated queues. It measures the declare rate, failover time, startup time and idle cost. -n is in
// units of 20,000 queues. The time and memory limits scale with -n, but the idle CPU limit does not.
func queues(ctx context.Context, r *run) error {
	n := r.size(manyQueues, manyQueuesShort, manyQueues)
	return withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) error {
		f := newFleet(n)
		for _, part := range []func(context.Context, *run, *cluster.Warren) error{
			f.declared, f.served, f.idles, f.outlivesANode, f.startsCold,
		} {
			if err := part(ctx, r, w); err != nil {
				return err
			}
		}
		return nil
	})
}

// fleet is a large set of queues with one consumer each.
type fleet struct {
	times int // queue count as a multiple of manyQueues; scales the limits
	names []string
	seen  []atomic.Uint64                        // round number of the last delivered message, by queue
	route func(queue int) (exchange, key string) // where to publish; nil selects the default exchange
	round uint64
	conns []*workload.Conn // the consumers' connections
	reads sync.WaitGroup
}

func newFleet(n int) *fleet {
	f := &fleet{times: max(1, n/manyQueues), names: make([]string, n), seen: make([]atomic.Uint64, n)}
	for i := range f.names {
		f.names[i] = fmt.Sprintf("queues.%05d", i)
	}
	return f
}

// declared declares all queues through all nodes at once.
func (f *fleet) declared(ctx context.Context, r *run, w *cluster.Warren) error {
	begin := time.Now()
	if err := f.spread(ctx, w.Addrs(), declarers, func(ch *amqp.Channel, from, to int) error {
		for _, name := range f.names[from:to] {
			if _, err := ch.QueueDeclare(name, true, false, false, false, nil); err != nil {
				return fmt.Errorf("declare %s: %w", name, err)
			}
		}
		return nil
	}); err != nil {
		return err
	}
	took := time.Since(begin)
	rate := float64(len(f.names)) / took.Seconds()
	r.printf("declared %d queues in %.1f s: %.0f per second (at least %d)", len(f.names), took.Seconds(), rate, declaresLimit)
	if rate < declaresLimit && !r.short && f.times == 1 { // not checked with -short, because the machine may be busy
		return fmt.Errorf("%.0f declares per second", rate)
	}
	return nil
}

// limit scales a time limit to the number of queues.
func (f *fleet) limit(d time.Duration) time.Duration { return time.Duration(f.times) * d }

// spread divides the queues among concurrent connections.
func (f *fleet) spread(ctx context.Context, addrs []string, conns int, do func(ch *amqp.Channel, from, to int) error) error {
	return wait.Parallel(conns, func(i int) error {
		return withChannel(ctx, addrs[i%len(addrs)], fleetHeartbeat, func(ch *amqp.Channel) error {
			return do(ch, i*len(f.names)/conns, (i+1)*len(f.names)/conns)
		})
	})
}

// consume starts one consumer on every queue. It waits for the nodes at addrs to accept connections.
func (f *fleet) consume(ctx context.Context, addrs []string) error {
	conns := make([]*workload.Conn, fleetSize)
	err := wait.Parallel(fleetSize, func(i int) error {
		var ch *amqp.Channel
		err := wait.Poll(ctx, 100*time.Millisecond, func() (err error) {
			conns[i], ch, err = workload.OpenChannel(ctx, addrs[i%len(addrs)], fleetHeartbeat)
			return err
		})
		if err != nil {
			return err
		}
		return f.consumeOn(ch, i*len(f.names)/fleetSize, (i+1)*len(f.names)/fleetSize)
	})
	f.conns = slices.DeleteFunc(conns, func(c *workload.Conn) bool { return c == nil })
	return err
}

func (f *fleet) consumeOn(ch *amqp.Channel, from, to int) error {
	for i := from; i < to; i++ {
		deliveries, err := ch.Consume(f.names[i], "", false, false, false, false, nil)
		if err != nil {
			return fmt.Errorf("consume from %s: %w", f.names[i], err)
		}
		f.reads.Go(func() {
			for d := range deliveries {
				if d.Ack(false) == nil && len(d.Body) == 8 {
					f.seen[i].Store(binary.BigEndian.Uint64(d.Body))
				}
			}
		})
	}
	return nil
}

// drop closes the consumers' sockets.
func (f *fleet) drop() {
	for _, c := range f.conns {
		c.Drop()
	}
	f.reads.Wait()
	f.conns = nil
}

// deliverAll publishes one message to every queue and waits for all deliveries.
func (f *fleet) deliverAll(ctx context.Context, addrs []string) error {
	f.round++
	body := binary.BigEndian.AppendUint64(nil, f.round)
	if err := f.publish(ctx, addrs, func(int) amqp.Publishing { return amqp.Publishing{Body: body} }); err != nil {
		return err
	}
	return wait.Poll(ctx, 5*time.Millisecond, func() error {
		for i := range f.seen {
			if f.seen[i].Load() != f.round {
				return fmt.Errorf("%s has not delivered its message", f.names[i])
			}
		}
		return nil
	})
}

// publish sends one message to every queue and waits for the confirms.
func (f *fleet) publish(ctx context.Context, addrs []string, message func(queue int) amqp.Publishing) error {
	return f.spread(ctx, addrs, fleetSize, func(ch *amqp.Channel, from, to int) error {
		if err := ch.Confirm(false); err != nil {
			return fmt.Errorf("confirms: %w", err)
		}
		confirms := ch.NotifyPublish(make(chan amqp.Confirmation, to-from))
		for i, name := range f.names[from:to] {
			exchange, key := "", name
			if f.route != nil {
				exchange, key = f.route(from + i)
			}
			if err := ch.PublishWithContext(ctx, exchange, key, true, false, message(from+i)); err != nil {
				return fmt.Errorf("publish to %s: %w", name, err)
			}
		}
		for range to - from {
			if c := <-confirms; !c.Ack {
				return errors.New("a message was not confirmed")
			}
		}
		return nil
	})
}

// served checks that every queue delivers a message.
func (f *fleet) served(ctx context.Context, r *run, w *cluster.Warren) error {
	begin := time.Now()
	addrs := w.Addrs()[:2] // avoid the third node, which will be killed
	if err := f.consume(ctx, addrs); err != nil {
		return err
	}
	consuming := time.Since(begin)
	begin = time.Now()
	if err := limited(ctx, f.limit(settleLimit), func(ctx context.Context) error { return f.deliverAll(ctx, addrs) }); err != nil {
		return err
	}
	r.printf("a consumer on each after %.1f s; a message through each in %.2f s", consuming.Seconds(), time.Since(begin).Seconds())
	return nil
}

// idles measures the nodes without traffic. The measurement includes the snapshots and garbage collection triggered by the earlier load.
// That work grows with the number of queues, so the measurement period is scaled to match.
func (f *fleet) idles(ctx context.Context, r *run, w *cluster.Warren) error {
	return measureIdle(ctx, r, w, f.limit(idleTime), manyCPULimit, int64(f.times)*manyRSSLimit)
}

// outlivesANode measures the failover time after killing a node. No client is connected to that node.
func (f *fleet) outlivesANode(ctx context.Context, r *run, w *cluster.Warren) error {
	victim := w.Nodes[2]
	begin := time.Now()
	if err := victim.Kill(); err != nil {
		return err
	}
	err := limited(ctx, f.limit(settleLimit), func(ctx context.Context) error { return f.deliverAll(ctx, w.Addrs()[:2]) })
	took := time.Since(begin)
	if err != nil {
		return fmt.Errorf("after kill -9 of %s: %w", victim.Name, err)
	}
	r.printf("kill -9 of %s: every queue has delivered again after %.2f s (limit %.0f s)", victim.Name, took.Seconds(), f.limit(deliverLimit).Seconds())
	if took > f.limit(deliverLimit) {
		return fmt.Errorf("%.2f s until every queue delivered again", took.Seconds())
	}
	if err := victim.Start(); err != nil {
		return err
	}
	return limited(ctx, f.limit(settleLimit), w.AwaitWhole)
}

// startsCold kills all nodes and starts them again.
func (f *fleet) startsCold(ctx context.Context, r *run, w *cluster.Warren) error {
	if err := w.Kill(); err != nil {
		return err
	}
	f.drop()
	begin := time.Now()
	for _, n := range w.Nodes {
		if err := n.Start(); err != nil {
			return err
		}
	}
	err := limited(ctx, f.limit(2*coldLimit), func(ctx context.Context) error {
		if err := f.consume(ctx, w.Addrs()); err != nil {
			return err
		}
		return f.deliverAll(ctx, w.Addrs())
	})
	took := time.Since(begin)
	f.drop()
	if err != nil {
		return fmt.Errorf("after the start of all nodes: %w", err)
	}
	r.printf("all nodes killed and started: every queue has a consumer and has delivered after %.1f s (limit %.0f s)", took.Seconds(), f.limit(coldLimit).Seconds())
	if took > f.limit(coldLimit) {
		return fmt.Errorf("%.1f s until every queue was served", took.Seconds())
	}
	return nil
}
