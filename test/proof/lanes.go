package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/proof/traffic"
)

// lane is the steady traffic through one queue.
type lane struct {
	queue                 string
	rate                  int
	ledger                *traffic.Ledger
	publishing, consuming *background
}

// startLane declares p's queue through the node that should lead it. It then starts the publisher p, with a new traffic.Ledger.
func startLane(ctx context.Context, leader *cluster.Node, p traffic.Publisher) (*lane, error) {
	if err := declare(ctx, leader, p.Queue); err != nil {
		return nil, err
	}
	p.Ledger = traffic.NewLedger()
	return &lane{queue: p.Queue, rate: p.Rate, ledger: p.Ledger, publishing: inBackground(ctx, traffic.NewPublisher(p).Run)}, nil
}

func (l *lane) consume(ctx context.Context, addrs []string) {
	l.consuming = inBackground(ctx, traffic.NewConsumer(traffic.Consumer{Ledger: l.ledger, Addrs: addrs, Queue: l.queue, Prefetch: 200}).Run)
}

func (l *lane) awaitConfirms(ctx context.Context, limit time.Duration, count int) error {
	return limited(ctx, limit, func(ctx context.Context) error { return l.ledger.MoreConfirmed(ctx, count) })
}

// drain stops the publisher. Every confirmed message must then arrive, and all nodes must report an empty queue.
func (l *lane) drain(ctx context.Context, r *run, w *cluster.Warren) error {
	l.publishing.stop()
	err := errors.Join(limited(ctx, drainLimit, l.ledger.AllDelivered), l.ledger.Settled())
	for _, n := range w.Nodes {
		err = errors.Join(err, empty(ctx, n, l.queue))
	}
	r.printf("%s: %+v", l.queue, l.ledger.Count())
	return cmp.Or(err, l.ledger.Settled())
}

type lanes []*lane

func (ls *lanes) stop() {
	for _, l := range *ls {
		l.publishing.stop()
		if l.consuming != nil {
			l.consuming.stop()
		}
	}
}

func (ls *lanes) confirmed() (sum int) {
	for _, l := range *ls {
		sum += l.ledger.Count().Confirmed
	}
	return sum
}

// watch starts to measure the gaps between confirms, and returns the current time.
func (ls *lanes) watch() time.Time {
	for _, l := range *ls {
		l.ledger.Watch()
	}
	return time.Now()
}

// checkGap waits for more confirms from every queue and returns the longest gap between confirms. The measurement starts at the last call
// to watch. A gap above limit is an error.
func (ls *lanes) checkGap(ctx context.Context, limit time.Duration) (gap time.Duration, err error) {
	for _, l := range *ls {
		err = errors.Join(err, l.awaitConfirms(ctx, drainLimit, l.rate), l.ledger.Broken())
	}
	for _, l := range *ls {
		gap = max(gap, l.ledger.LongestGap())
	}
	if err == nil && gap > limit {
		err = fmt.Errorf("%.2f s without a confirm, limit %.1f s", gap.Seconds(), limit.Seconds())
	}
	return gap, err
}
