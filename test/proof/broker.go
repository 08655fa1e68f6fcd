package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
)

const (
	startLimit   = 30 * time.Second // from the start of the first node until the cluster serves clients
	healthyLimit = 30 * time.Second // for the cluster to recover fully
	drainLimit   = 60 * time.Second // for the delivery of all confirmed messages
)

// withCluster starts a new cluster and passes it to do(). It returns an error if a node has panicked.
func withCluster(ctx context.Context, r *run, o cluster.Options, do func(*cluster.Warren) error) error {
	return withDisks(ctx, r, o, nil, func(w *cluster.Warren, _ []*disk) error { return do(w) })
}

// withDisks is like withCluster, but gives node i a separate file system of size sizes[i]. Any further nodes use the default file system.
func withDisks(ctx context.Context, r *run, o cluster.Options, sizes []string, do func(*cluster.Warren, []*disk) error) error {
	return withStoppedCluster(r, o, func(w *cluster.Warren) (err error) {
		var disks []*disk
		for i, size := range sizes {
			d, mountErr := mount(ctx, w.Nodes[i].Dir, size)
			if mountErr != nil {
				return mountErr
			}
			defer func() { err = errors.Join(err, w.Nodes[i].Kill(), d.unmount()) }()
			disks = append(disks, d)
		}
		if err := limited(ctx, startLimit, w.Serve); err != nil {
			return fmt.Errorf("start the cluster: %w", err)
		}
		return do(w, disks)
	})
}

// withStoppedCluster is like withCluster, but leaves it to do() to start the nodes.
func withStoppedCluster(r *run, o cluster.Options, do func(*cluster.Warren) error) (err error) {
	w, err := cluster.New(o)
	if err != nil {
		return fmt.Errorf("create the cluster: %w", err)
	}
	defer func() {
		if err != nil && r.keep {
			w.Keep()
			r.printf("logs and data are in %s", w.Dir)
		}
		err = errors.Join(err, w.Close())
	}()
	if err := do(w); err != nil {
		return err
	}
	return panicked(w.Nodes)
}

// panicked returns an error if a node's log shows a crash.
func panicked(nodes []*cluster.Node) error {
	for _, n := range nodes {
		for _, mark := range []string{"panic:", "fatal error:"} {
			if lines := n.Log.Matching(0, mark); len(lines) > 0 {
				return fmt.Errorf("%s crashed: %s", n.Name, lines[0])
			}
		}
	}
	return nil
}

// onChannel is like withChannel, but uses the shortest heartbeat interval.
func onChannel(ctx context.Context, addr string, do func(*amqp.Channel) error) error {
	return withChannel(ctx, addr, time.Second, do)
}

// withChannel opens a connection and a channel, and passes the channel to do(). It drops the connection when do() returns or ctx ends.
func withChannel(ctx context.Context, addr string, heartbeat time.Duration, do func(*amqp.Channel) error) error {
	c, ch, err := workload.OpenChannel(ctx, addr, heartbeat)
	if err != nil {
		return err
	}
	defer c.Drop()
	defer context.AfterFunc(ctx, c.Drop)()
	return do(ch)
}

// startNode starts a node and waits until it serves clients.
func startNode(ctx context.Context, n *cluster.Node) error {
	if err := n.Start(); err != nil {
		return err
	}
	return n.AwaitReady(ctx)
}

// declare declares a durable queue through a node.
func declare(ctx context.Context, n *cluster.Node, queue string) error {
	return declareWith(ctx, n, queue, nil)
}

func declareWith(ctx context.Context, n *cluster.Node, queue string, arguments amqp.Table) error {
	return onChannel(ctx, n.AMQP, func(ch *amqp.Channel) error {
		if _, err := ch.QueueDeclare(queue, true, false, false, false, arguments); err != nil {
			return fmt.Errorf("declare %q through %s: %w", queue, n.Name, err)
		}
		return nil
	})
}

// ready returns the number of ready messages that a node reports for a queue.
func ready(ctx context.Context, n *cluster.Node, queue string) (count int, err error) {
	err = onChannel(ctx, n.AMQP, func(ch *amqp.Channel) error {
		q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		if err != nil {
			return fmt.Errorf("ask for %q through %s: %w", queue, n.Name, err)
		}
		count = q.Messages
		return nil
	})
	return count, err
}

// emptyLimit is the time allowed to empty a queue after the publishers have stopped.
const emptyLimit = 10 * time.Second

// empty waits until a node reports no ready messages in a queue. It polls, because the last messages can arrive after the publisher has
// disconnected.
func empty(ctx context.Context, n *cluster.Node, queue string) error {
	for deadline := time.Now().Add(emptyLimit); ; time.Sleep(100 * time.Millisecond) {
		left, err := ready(ctx, n, queue)
		if err != nil || left == 0 {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s reports %d messages left in %s", n.Name, left, queue)
		}
	}
}

// background is a set of goroutines that run during a proof.
type background struct {
	all    sync.WaitGroup
	cancel context.CancelFunc
}

func inBackground(ctx context.Context, run ...func(context.Context) error) *background {
	ctx, cancel := context.WithCancel(ctx)
	b := &background{cancel: cancel}
	for _, f := range run {
		b.all.Go(func() { f(ctx) })
	}
	return b
}

// stop cancels the goroutines and waits for them.
func (b *background) stop() {
	b.cancel()
	b.all.Wait()
}

// limited calls wait with a timeout of d.
func limited(ctx context.Context, d time.Duration, wait func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	return wait(ctx)
}
