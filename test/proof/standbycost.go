package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/promotion"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	costQueues    = 1000
	costRate      = 2000 // messages per second
	costTick      = 10 * time.Millisecond
	costBody      = 1000
	costSettle    = 2 * time.Second // between a change of the pair and a measurement
	lagTarget     = 3.0             // seconds, at the 99th percentile
	costCPUTarget = 15.0            // percent
)

// cost sums the periods of one kind.
type cost struct {
	cpu, elapsed time.Duration
	messages     int64
	lags         []float64
}

func (c cost) cpuPerMessage() float64 { return float64(c.cpu.Microseconds()) / float64(c.messages) }

// standbyCost measures the lag, and compares the primary's CPU time in periods with and without a standby. The periods alternate, so
// that a change in the machine's speed affects both kinds. The -n flag sets the number of pairs of periods.
func standbyCost(ctx context.Context, r *run, p *regions) error {
	pairs, period := r.size(3, 1, 1), 20*time.Second
	if r.short {
		period = 5 * time.Second
	}
	ctx, fail := context.WithCancelCause(ctx)
	var running, subscribed sync.WaitGroup
	defer running.Wait()
	defer fail(nil)
	var consumed atomic.Int64
	for i, n := range p.east.Nodes {
		subscribed.Add(1)
		running.Go(func() { fail(consumeShare(ctx, n, i, len(p.east.Nodes), sync.OnceFunc(subscribed.Done), &consumed)) })
	}
	subscribed.Wait()
	running.Go(func() { fail(publishSteadily(ctx, p.east.Nodes[0])) })
	var alone, paired cost
	for range pairs {
		if err := p.measurePair(ctx, period, &consumed, &alone, &paired); err != nil {
			return errors.Join(err, context.Cause(ctx))
		}
	}
	if alone.messages == 0 || paired.messages == 0 {
		return errors.New("no message was consumed")
	}
	slices.Sort(paired.lags)
	p99, more := paired.lags[len(paired.lags)*99/100], 100*(paired.cpuPerMessage()/alone.cpuPerMessage()-1)
	r.printf("%d queues, a standby of %d nodes: %.0f msg/s with it, %.0f without (offered %d)", costQueues, len(p.west.Nodes),
		float64(paired.messages)/paired.elapsed.Seconds(), float64(alone.messages)/alone.elapsed.Seconds(), costRate)
	r.printf("lag: median %.2f s, p99 %.2f s (target %.0f s: %s)",
		paired.lags[len(paired.lags)/2], p99, lagTarget, againstTarget(p99 < lagTarget))
	r.printf("CPU of the primary per message: %.0f µs with the standby, %.0f µs without: %+.1f%% (target %.0f%%: %s)",
		paired.cpuPerMessage(), alone.cpuPerMessage(), more, costCPUTarget, againstTarget(more <= costCPUTarget))
	return nil
}

// measurePair measures one period without a standby and one with it, and then ends the pair.
func (p *regions) measurePair(ctx context.Context, period time.Duration, consumed *atomic.Int64, alone, paired *cost) error {
	heal := p.link.cut() // a forgotten standby keeps calling
	err := p.measure(ctx, period, consumed, alone, false)
	heal()
	if err != nil {
		return err
	}
	if err := p.west.site.Follow(ctx, p.east.site, true); err != nil {
		return err
	}
	if err := p.measure(ctx, period, consumed, paired, true); err != nil {
		return err
	}
	return p.east.site.JSON(ctx, 0, http.MethodDelete, "/api/standby", nil, nil)
}

func (p *regions) measure(ctx context.Context, period time.Duration, consumed *atomic.Int64, sum *cost, withLag bool) error {
	time.Sleep(costSettle)
	meter := p.east.Meter()
	cpuBefore, err := meter.CPU()
	began, before := time.Now(), consumed.Load()
	for err == nil && time.Since(began) < period {
		if err = wait.Sleep(ctx, 100*time.Millisecond); err != nil || !withLag {
			continue
		}
		status, err := p.west.site.Status(ctx, 0)
		if err != nil || status.LagSeconds == nil {
			return errors.Join(fmt.Errorf("the standby reports no lag: %s", promotion.Describe(status)), err)
		}
		sum.lags = append(sum.lags, *status.LagSeconds)
	}
	cpu, cpuErr := meter.CPU()
	sum.cpu, sum.elapsed, sum.messages = sum.cpu+cpu-cpuBefore, sum.elapsed+time.Since(began), sum.messages+consumed.Load()-before
	return errors.Join(err, cpuErr)
}

func costQueue(i int) string { return fmt.Sprint("load-", i%costQueues) }

// consumeShare declares and consumes every step-th queue. It calls subscribed when it has subscribed to all of them, or has failed.
func consumeShare(ctx context.Context, n *cluster.Node, first, step int, subscribed func(), consumed *atomic.Int64) error {
	defer subscribed()
	return withChannel(ctx, n.AMQP, pumpHeartbeat, func(ch *amqp.Channel) error {
		closed := ch.NotifyClose(make(chan *amqp.Error, 1))
		for i := first; i < costQueues; i += step {
			if _, err := ch.QueueDeclare(costQueue(i), true, false, false, false, nil); err != nil {
				return err
			}
			deliveries, err := ch.Consume(costQueue(i), "", false, false, false, false, nil)
			if err != nil {
				return err
			}
			go func() {
				for d := range deliveries {
					if d.Ack(false) == nil { // otherwise the channel is closed
						consumed.Add(1)
					}
				}
			}()
		}
		subscribed()
		return fmt.Errorf("the consumers on %s have ended: %v", n.Name, <-closed)
	})
}

// publishSteadily publishes to all queues in turn. It waits for the confirms of messages that are one second old.
func publishSteadily(ctx context.Context, n *cluster.Node) error {
	return withChannel(ctx, n.AMQP, pumpHeartbeat, func(ch *amqp.Channel) error {
		if err := ch.Confirm(false); err != nil {
			return err
		}
		confirms, body := make([]*amqp.DeferredConfirmation, costRate), make([]byte, costBody)
		for i, began := 0, time.Now(); ; i++ {
			time.Sleep(time.Until(began.Add((time.Duration(i) * time.Second / costRate).Truncate(costTick))))
			slot := &confirms[i%costRate]
			if *slot != nil && !(*slot).Wait() {
				return fmt.Errorf("message %d was not confirmed", i-costRate)
			}
			rand.Read(body) // so that compression on the link has no unfair advantage
			var err error
			m := amqp.Publishing{Body: body, DeliveryMode: amqp.Persistent}
			if *slot, err = ch.PublishWithDeferredConfirm("", costQueue(i), false, false, m); err != nil {
				return err
			}
		}
	})
}
