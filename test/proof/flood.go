package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

// The memory budgets of a node.
const (
	floodTransient = 64 << 20 // --transient-bytes of all nodes
	logCache       = 48 << 20
	sessionBytes   = 16 << 20 // limit on unconfirmed bytes from one edge to one group, or to one node's transient queues
	answerBytes    = 1 << 20  // unread responses per client
	windowBytes    = 1 << 20  // unread deliveries per consumer
	socketBytes    = 20 << 20 // Linux socket buffers per connection, in both directions
	unackedBytes   = 256      // bytes of state per unacknowledged delivery, on the edge and the leader

	// garbageFactor accounts for Go letting the heap grow to twice the live size.
	garbageFactor = 2
	floodSlack    = 64 << 20 // allowance for stacks, runtime overhead, socket buffers and gRPC stream buffers

	neighborWorst  = 5 * time.Second // highest allowed confirm latency during a flood
	neighborMedian = 500 * time.Millisecond

	floodBody      = 1 << 10
	settledSamples = 3
	drainedWithin  = 60 * time.Second
	stableLimit    = 5 * time.Minute // long, because an idle Go process runs a GC only every two minutes
)

// floodCase describes one kind of misbehaving client load, and how much memory a node may use under that load.
type floodCase struct {
	what    string
	budget  int64 // allowed live bytes above the idle baseline
	clients func(*floodRun) []*floodClient
	check   func(*floodRun, []*floodClient) error
	after   func(context.Context, *floodRun) error
}

func floods() []floodCase {
	const under = 2 * 3 * sessionBytes // unconfirmed bytes from 3 nodes, each held twice: on the publisher's node, and in transit or on the leader
	return []floodCase{
		{
			what:   "publishers that read nothing, to a replicated queue",
			budget: logCache + under + 6*answerBytes,
			clients: func(f *floodRun) []*floodClient {
				return []*floodClient{
					f.client(0, floodPublisher{queue: "flood"}), f.client(1, floodPublisher{queue: "flood"}),
					f.client(1, floodPublisher{queue: "flood", confirms: true}), f.client(2, floodPublisher{queue: "flood", confirms: true}),
					f.client(0, floodPublisher{queue: "nowhere", confirms: true, mandatory: true}),
					f.client(2, floodPublisher{queue: "nowhere", mandatory: true}),
				}
			},
			check: func(_ *floodRun, cs []*floodClient) error { return waits(cs[4:], 0) }, // these clients never read basic.return, so backpressure must stop them
			after: func(ctx context.Context, f *floodRun) error { return f.settle(ctx, "flood") },
		},
		{
			what:   "the same, to a transient queue",
			budget: logCache + under + floodTransient + 4*answerBytes,
			clients: func(f *floodRun) []*floodClient {
				return []*floodClient{
					f.client(0, floodPublisher{queue: "pool"}), f.client(1, floodPublisher{queue: "pool"}),
					f.client(1, floodPublisher{queue: "pool", confirms: true}), f.client(2, floodPublisher{queue: "pool", confirms: true}),
				}
			},
			check: (*floodRun).spills,
			after: func(ctx context.Context, f *floodRun) error { return f.drain(ctx, "pool") },
		},
		{
			what:   "publishers to a transient queue whose messages expire, and whose dead-letter queue is full",
			budget: logCache + under + floodTransient + 2*answerBytes,
			clients: func(f *floodRun) []*floodClient {
				return []*floodClient{f.client(0, floodPublisher{queue: "mortal"}), f.client(1, floodPublisher{queue: "mortal", confirms: true})}
			},
			check: (*floodRun).spills,
			after: func(ctx context.Context, f *floodRun) error { return f.discard(ctx, "brim", "mortal") },
		},
		{
			what:   "publishers to a transient queue whose messages expire, with a dead-letter queue on another node",
			budget: logCache + under + floodTransient*5/4 + 2*answerBytes,
			clients: func(f *floodRun) []*floodClient {
				return []*floodClient{f.client(0, floodPublisher{queue: "passing"}), f.client(1, floodPublisher{queue: "passing", confirms: true})}
			},
			check: (*floodRun).spills,
			after: func(ctx context.Context, f *floodRun) error { return f.discard(ctx, "passing", "far") },
		},
		{
			what:   "consumers that acknowledge nothing, and some that do not read",
			budget: logCache + floodTransient + 4*windowBytes, // plus unackedBytes per delivery
			clients: func(f *floodRun) []*floodClient {
				return []*floodClient{
					f.client(0, floodConsumer{queue: "flood", reads: true}), f.client(2, floodConsumer{queue: "flood", reads: true}),
					f.client(1, floodConsumer{queue: "flood"}), f.client(2, floodConsumer{queue: "flood"}),
				}
			},
			check: func(_ *floodRun, cs []*floodClient) error {
				if cs[0].count.Load()+cs[1].count.Load() == 0 {
					return errors.New("nothing was delivered")
				}
				return nil
			},
			after: func(ctx context.Context, f *floodRun) error { return f.awaitRequeued(ctx, "flood") },
		},
	}
}

// waits checks that backpressure stopped the publishers. Their total sent bytes must not exceed the given limit plus their socket buffers.
func waits(cs []*floodClient, most int64) error {
	var sent int64
	for _, c := range cs {
		sent += c.bytes.Load()
		most += socketBytes
	}
	if sent > most {
		return fmt.Errorf("publishers that had to wait sent %d MB, at most %d are right", sent>>20, most>>20)
	}
	return nil
}

// spills checks that at least one node has spilled transient messages to disk.
func (f *floodRun) spills([]*floodClient) error {
	for _, n := range f.w.Nodes {
		if files, err := os.ReadDir(filepath.Join(n.Dir, "transient")); err != nil || len(files) > 0 {
			return err
		}
	}
	return errors.New("no node has spilled transient messages to disk")
}

// floodRun is one run of the proof.
type floodRun struct {
	r      *run
	w      *cluster.Warren
	idle   []int64 // baseline RSS of each node
	bounds []int64 // each node's allowed RSS; a later test case never lowers it, because Go releases memory slowly

	backlog int // messages in the replicated queue
}

// flood runs clients that never read or never acknowledge, and checks each node's memory against its budgets.
func flood(ctx context.Context, r *run) error {
	return withCluster(ctx, r, cluster.Options{Args: []string{"--transient-bytes", strconv.Itoa(floodTransient)}}, func(w *cluster.Warren) error {
		f := &floodRun{r: r, w: w}
		if err := f.prepare(ctx); err != nil {
			return err
		}
		var errs []error
		for _, kind := range floods() {
			if err := f.one(ctx, kind); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", kind.what, err))
			}
		}
		return errors.Join(append(errs, f.awaitStable(ctx), limited(ctx, healthyLimit, w.AwaitWhole))...)
	})
}

// prepare declares the queues and measures the idle nodes. All transient queues are on the first node, except "far".
func (f *floodRun) prepare(ctx context.Context) error {
	dies := func(key string) amqp.Table {
		return amqp.Table{"x-message-ttl": 10, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": key}
	}
	for _, q := range []struct {
		node    int
		name    string
		durable bool
		args    amqp.Table
	}{
		{0, "flood", true, nil}, {0, "neighbor", true, nil}, {0, "pool", false, nil},
		{0, "brim", false, amqp.Table{"x-max-length": 0, "x-overflow": "reject-publish"}}, {0, "mortal", false, dies("brim")},
		{1, "far", false, nil}, {0, "passing", false, dies("far")},
	} {
		err := onChannel(ctx, f.w.Nodes[q.node].AMQP, func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare(q.name, q.durable, false, false, false, q.args)
			return err
		})
		if err != nil {
			return fmt.Errorf("declare %q: %w", q.name, err)
		}
	}
	idle, err := eachNode(f.w, rss)
	f.idle, f.bounds = idle, make([]int64, len(idle))
	return err
}

func (f *floodRun) client(node int, act floodAct) *floodClient {
	return &floodClient{addr: f.w.Nodes[node].AMQP, act: act}
}

// span is how long each flood lasts.
func (f *floodRun) span() time.Duration {
	if f.r.short {
		return 2500 * time.Millisecond
	}
	return 20 * time.Second
}

// one runs a single flood while a well-behaved publisher measures confirm latency.
func (f *floodRun) one(ctx context.Context, kind floodCase) error {
	clients := kind.clients(f)
	parts := make([]func(context.Context) error, 0, len(clients)+1)
	for _, c := range clients {
		parts = append(parts, c.run)
	}
	beside := &neighbor{addr: f.w.Nodes[1].AMQP, queue: "neighbor"}
	rushing := inBackground(ctx, append(parts, beside.run)...)
	defer rushing.stop()
	peaks := watchPeaks(ctx, f.w, sampleEvery, rss)
	defer peaks.stop()
	if err := wait.Sleep(ctx, f.span()); err != nil {
		return err
	}
	checkErr := kind.check(f, clients)
	rushing.stop()
	during := peaks.highest()
	var errs []error
	if kind.after != nil {
		errs = append(errs, limited(ctx, drainedWithin, func(ctx context.Context) error { return kind.after(ctx, f) }))
	}
	errs = append(errs, peaks.stop())
	var bytes, count int64
	for _, c := range clients {
		bytes += c.bytes.Load()
		if _, publishes := c.act.(floodPublisher); !publishes {
			count += c.count.Load()
		}
	}
	f.r.printf("%s:", kind.what)
	if count > 0 {
		f.r.printf("    %d deliveries unacknowledged", count)
	} else {
		f.r.printf("    %d MB taken", bytes>>20)
	}
	after := peaks.highest()
	for i, n := range f.w.Nodes {
		f.bounds[i] = max(f.bounds[i], f.idle[i]+floodSlack+garbageFactor*(kind.budget+count*unackedBytes))
		f.r.printf("    %s: at most %d MB, with what follows %d (idle %d, bound %d)", n.Name, during[i]>>20, after[i]>>20, f.idle[i]>>20, f.bounds[i]>>20)
		if after[i] > f.bounds[i] {
			errs = append(errs, fmt.Errorf("%s used %d MB, its bound is %d", n.Name, after[i]>>20, f.bounds[i]>>20))
		}
	}
	f.r.printf("    a neighbor's confirms: %s", beside)
	errs = append(errs, checkErr, beside.verdict())
	for _, c := range clients {
		errs = append(errs, c.err)
	}
	return errors.Join(errs...)
}

// drain consumes from a queue until the queue is empty. This includes late messages from previously blocked publishers.
func (f *floodRun) drain(ctx context.Context, queue string) error {
	c := f.client(1, floodConsumer{queue: queue, reads: true, noAck: true})
	draining := inBackground(ctx, c.run)
	defer draining.stop()
	return f.await(ctx, queue, func(n int) bool { return n == 0 && c.count.Load() > 0 })
}

// discard deletes the given queues. Pending dead letters for these queues then have no target.
func (f *floodRun) discard(ctx context.Context, queues ...string) error {
	return onChannel(ctx, f.w.Nodes[0].AMQP, func(ch *amqp.Channel) error {
		for _, q := range queues {
			if _, err := ch.QueueDelete(q, false, false, false); err != nil {
				return fmt.Errorf("delete %q: %w", q, err)
			}
		}
		return nil
	})
}

// settle waits until a queue stops growing, and records its message count.
func (f *floodRun) settle(ctx context.Context, queue string) error {
	same := 0
	return f.await(ctx, queue, func(n int) bool {
		if same++; n != f.backlog {
			f.backlog, same = n, 0
		}
		return same == settledSamples
	})
}

// awaitRequeued waits until the messages of the disconnected consumers are requeued, and then purges the queue.
func (f *floodRun) awaitRequeued(ctx context.Context, queue string) error {
	begin := time.Now()
	if err := f.await(ctx, queue, func(n int) bool { return n >= f.backlog }); err != nil {
		return err
	}
	f.r.printf("    all %d messages are back after %.1f s", f.backlog, time.Since(begin).Seconds())
	return onChannel(ctx, f.w.Nodes[0].AMQP, func(ch *amqp.Channel) error {
		if _, err := ch.QueuePurge(queue, false); err != nil {
			return fmt.Errorf("purge %q: %w", queue, err)
		}
		return nil
	})
}

// await polls the number of ready messages until the condition holds.
func (f *floodRun) await(ctx context.Context, queue string, right func(int) bool) error {
	return wait.Poll(ctx, sampleEvery, func() error {
		n, err := ready(ctx, f.w.Nodes[0], queue)
		if err != nil || right(n) {
			return err
		}
		return fmt.Errorf("%q has %d messages", queue, n)
	})
}

// awaitStable waits until the nodes have released the memory that the floods used. A -short run skips the wait, because an idle Go process
// collects garbage only every two minutes.
func (f *floodRun) awaitStable(ctx context.Context) error {
	if f.r.short {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stableLimit)
	defer cancel()
	begin := time.Now()
	return wait.Poll(ctx, time.Second, func() error {
		now, err := eachNode(f.w, rss)
		if err != nil {
			return err
		}
		for i, n := range f.w.Nodes {
			if now[i] > f.idle[i]+floodSlack+garbageFactor*logCache {
				return fmt.Errorf("%s still uses %d MB, up from %d", n.Name, now[i]>>20, f.idle[i]>>20)
			}
		}
		f.r.printf("the memory was released after %.0f s", time.Since(begin).Seconds())
		return nil
	})
}
