package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/proof/traffic"
)

const (
	failoverRate   = 1000 // messages a second
	failoverWindow = 5000
	failoverSize   = 256

	killGapLimit = 1500 * time.Millisecond // longest allowed gap between confirms after SIGKILL, which peers detect immediately
	stopGapLimit = 6 * time.Second         // longest allowed gap between confirms after SIGSTOP, which peers detect only by a heartbeat timeout
	returnLimit  = 15 * time.Second        // time limit for a restarted node to serve clients
	healthyLimit = 30 * time.Second        // time limit for the cluster to recover fully
	drainLimit   = 60 * time.Second
)

// role selects the node that a fault hits: the publisher's node, the queue's leader or the consumer's node.
type role int

const (
	publishersNode role = iota
	leadersNode
	consumersNode
)

func (r role) String() string {
	return [...]string{"the publisher's node", "the leader's node", "the consumer's node"}[r]
}

// failoverRun is the state of the failover proof.
type failoverRun struct {
	*run
	w         *cluster.Warren
	queue     string
	ledger    *traffic.Ledger
	publisher *traffic.Publisher
	consumer  *traffic.Consumer
	slowest   time.Duration // longest recovery after a restart
}

// failover puts a publisher, the queue's leader and a consumer on three different nodes. It kills and suspends each
// node in turn, and checks the guarantees for every message.
func failover(ctx context.Context, r *run) error {
	return withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) error {
		f := &failoverRun{run: r, w: w, queue: "failover", ledger: traffic.NewLedger()}
		if err := declare(ctx, w.Nodes[1], f.queue); err != nil {
			return err
		}
		f.publisher = traffic.NewPublisher(traffic.Publisher{
			Ledger: f.ledger, Addrs: w.Addrs(), Queue: f.queue,
			Rate: failoverRate, Window: failoverWindow, Size: failoverSize,
		})
		f.consumer = traffic.NewConsumer(traffic.Consumer{
			Ledger: f.ledger, Addrs: slices.Concat(w.Addrs()[2:], w.Addrs()[:2]), Queue: f.queue, Prefetch: 200,
		})
		publishing := inBackground(ctx, f.publisher.Run)
		defer publishing.stop()
		consuming := inBackground(ctx, f.consumer.Run)
		defer consuming.stop()
		if err := f.strikeAll(ctx); err != nil {
			return errors.Join(err, f.ledger.Broken())
		}
		l := lane{queue: f.queue, ledger: f.ledger, publishing: publishing}
		err := l.drain(ctx, r, w)
		if n := f.ledger.Count().Cancelled; n > 0 {
			err = errors.Join(err, fmt.Errorf("the broker canceled %d consumers", n))
		}
		return err
	})
}

func (f *failoverRun) strikeAll(ctx context.Context) error {
	kills, stops := f.size(10, 1, 1), min(3, f.size(3, 1, 1))
	stopRoles := []role{publishersNode, leadersNode, consumersNode}
	if f.short {
		stopRoles = stopRoles[1:2]
	}
	err := f.rounds(ctx, "kill -9", kills, []role{publishersNode, leadersNode, consumersNode}, killGapLimit, f.kill)
	if err != nil {
		return err
	}
	f.printf("slowest return of a killed node until the cluster had recovered: %.1f s", f.slowest.Seconds())
	return f.rounds(ctx, "SIGSTOP", stops, stopRoles, stopGapLimit, f.pause)
}

// rounds injects a fault several times for each role, into the node with that role. It prints the gaps between confirms.
func (f *failoverRun) rounds(ctx context.Context, how string, times int, roles []role, limit time.Duration, strike func(context.Context, *cluster.Node) error) error {
	gaps := make(map[role][]time.Duration)
	for i := range times {
		for _, which := range roles {
			gap, err := f.once(ctx, which, strike)
			if err == nil && gap > limit {
				err = fmt.Errorf("%.2f s without a confirm, limit %.1f s", gap.Seconds(), limit.Seconds())
			}
			if err == nil {
				err = f.ledger.Broken()
			}
			if err != nil {
				return fmt.Errorf("%s of %s, round %d: %w", how, which, i+1, err)
			}
			gaps[which] = append(gaps[which], gap)
		}
	}
	for _, which := range roles {
		slices.Sort(gaps[which])
		g := gaps[which]
		f.printf("%-7s of %-20s %2d times: longest gap between confirms %.2f s, median %.2f s (limit %.1f s)",
			how, which, times, g[len(g)-1].Seconds(), g[len(g)/2].Seconds(), limit.Seconds())
	}
	return nil
}

// once moves the clients to their assigned nodes, injects one fault, and waits for recovery. It returns the longest gap between confirms.
func (f *failoverRun) once(ctx context.Context, which role, strike func(context.Context, *cluster.Node) error) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	leader, err := f.w.QueueLeader(ctx, f.queue)
	if err != nil {
		return 0, err
	}
	rest := others(f.w.Nodes, leader)
	if err := f.publisher.Move(ctx, rest[0].AMQP); err != nil {
		return 0, err
	}
	if err := f.consumer.Move(ctx, rest[1].AMQP); err != nil {
		return 0, err
	}
	if err := f.ledger.MoreConfirmed(ctx, failoverRate/2); err != nil {
		return 0, err
	}
	struck := map[role]*cluster.Node{publishersNode: rest[0], leadersNode: leader, consumersNode: rest[1]}[which]
	f.ledger.Watch()
	if err := strike(ctx, struck); err != nil {
		return 0, err
	}
	err = limited(ctx, healthyLimit, f.w.AwaitWhole)
	if err == nil {
		err = f.ledger.MoreConfirmed(ctx, failoverRate/2)
	}
	return f.ledger.LongestGap(), err
}

// kill sends SIGKILL to a node, and restarts it once the other nodes confirm messages again.
func (f *failoverRun) kill(ctx context.Context, n *cluster.Node) error {
	if err := n.Kill(); err != nil {
		return err
	}
	if err := f.ledger.MoreConfirmed(ctx, failoverRate); err != nil {
		return fmt.Errorf("the two others: %w", err)
	}
	begin := time.Now()
	if err := n.Start(); err != nil {
		return err
	}
	if err := limited(ctx, returnLimit, n.AwaitReady); err != nil {
		return err
	}
	err := limited(ctx, healthyLimit, f.w.AwaitWhole)
	f.slowest = max(f.slowest, time.Since(begin))
	return err
}

// pause suspends a node until the other nodes have confirmed eight seconds' worth of messages.
func (f *failoverRun) pause(ctx context.Context, n *cluster.Node) error {
	if err := n.Pause(); err != nil {
		return err
	}
	err := f.ledger.MoreConfirmed(ctx, 8*failoverRate)
	return errors.Join(err, n.Resume())
}
