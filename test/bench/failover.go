//go:build linux

package bench

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	failoverRate = 500 // messages per second
	// failoverDrainLimit is the time allowed for the remaining confirms and deliveries after publishing has ended.
	failoverDrainLimit = 20 * time.Second
)

// timeline records when the messages of a Failover sample were confirmed and first delivered. Messages are numbered from 1.
type timeline struct {
	mu                   sync.Mutex
	published, rejected  uint64
	confirmed, delivered arrivals
}

// arrivals holds the first occurrence of an event for each message.
type arrivals struct {
	seen   map[uint64]bool
	times  []time.Time // ascending
	newest uint64
}

func (a *arrivals) add(message uint64, at time.Time) {
	if a.seen == nil {
		a.seen = map[uint64]bool{}
	}
	if !a.seen[message] {
		a.seen[message], a.times, a.newest = true, append(a.times, at), max(a.newest, message)
	}
}

// longestPause returns the longest gap that ends after the given time. The first gap would not do, because the events that were already on
// their way still arrive after a kill.
func (a *arrivals) longestPause(after time.Time) (longest time.Duration) {
	for i := 1; i < len(a.times); i++ {
		if a.times[i].After(after) {
			longest = max(longest, a.times[i].Sub(a.times[i-1]))
		}
	}
	return longest
}

func (l *timeline) locked(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do()
}

// await polls until check(), which runs under the lock, returns nil. If ctx ends first, it returns the last error.
func (l *timeline) await(ctx context.Context, check func() error) (err error) {
	for {
		if l.locked(func() { err = check() }); err == nil {
			return nil
		}
		if ended := wait.Sleep(ctx, 5*time.Millisecond); ended != nil {
			return fmt.Errorf("%w: %w", err, ended)
		}
	}
}

// awaitNewMessage waits until messages that are published from now on have been confirmed and delivered.
func (l *timeline) awaitNewMessage(ctx context.Context) error {
	var last uint64
	l.locked(func() { last = l.published })
	return l.await(ctx, func() error {
		if l.confirmed.newest <= last || l.delivered.newest <= last {
			return fmt.Errorf("no message after number %d was confirmed and delivered", last)
		}
		return nil
	})
}

// checkComplete verifies that every message was confirmed or rejected, and that every confirmed message was delivered.
func (l *timeline) checkComplete() error {
	if open := l.published - l.rejected - uint64(len(l.confirmed.seen)); open > 0 {
		return fmt.Errorf("%d of %d messages were neither confirmed nor rejected", open, l.published)
	}
	missing := 0
	for message := range l.confirmed.seen {
		if !l.delivered.seen[message] {
			missing++
		}
	}
	if missing > 0 {
		return fmt.Errorf("%d of %d confirmed messages were not delivered", missing, len(l.confirmed.seen))
	}
	return nil
}

// measureFailover kills the leader of a queue under a steady load, and measures the pauses that clients on another node see. The node stays
// down, so the cluster cannot be used again.
func (s *session) measureFailover(ctx context.Context, w Workload, r *Result) error {
	t := w.topology()
	if err := s.declare(ctx, t); err != nil {
		return err
	}
	survivor := t.Leader(0) + 1
	return s.withChannel(survivor, func(consumer *amqp.Channel) error {
		return s.withChannel(survivor, func(publisher *amqp.Channel) error {
			ctx, fail := context.WithCancelCause(ctx)
			defer fail(nil)
			var l timeline
			if err := errors.Join(l.recordDeliveries(consumer, t.Queue(0), fail), l.recordConfirms(publisher)); err != nil {
				return err
			}
			publishing, stop := context.WithCancel(ctx)
			var publishers sync.WaitGroup
			publishers.Go(func() {
				if err := l.publish(publishing, publisher, w, t.Queue(0)); err != nil {
					fail(err)
				}
			})
			killed, err := s.killLeader(ctx, w, t, &l)
			stop()
			publishers.Wait()
			if err := errors.Join(err, context.Cause(ctx)); err != nil {
				return err
			}
			draining, cancel := context.WithTimeout(ctx, failoverDrainLimit)
			defer cancel()
			if err := l.await(draining, l.checkComplete); err != nil {
				return err
			}
			l.locked(func() {
				r.Count, r.ConfirmPause, r.DeliveryPause = int64(len(l.confirmed.seen)), l.confirmed.longestPause(killed), l.delivered.longestPause(killed)
			})
			return context.Cause(ctx)
		})
	})
}

// killLeader lets the load run, kills the queue's leader with SIGKILL, and lets the load run again once the queue has recovered.
func (s *session) killLeader(ctx context.Context, w Workload, t Topology, l *timeline) (killed time.Time, err error) {
	if err := errors.Join(l.awaitNewMessage(ctx), wait.Sleep(ctx, w.Measure), s.checkLeaders(ctx, t)); err != nil {
		return killed, fmt.Errorf("before the kill: %w", err)
	}
	leader := s.Processes().Nodes[t.Leader(0)]
	if err := s.stopMetering(leader); err != nil {
		return killed, err
	}
	killed = time.Now()
	if err := leader.Kill(); err != nil {
		return killed, err
	}
	if err := l.awaitNewMessage(ctx); err != nil {
		return killed, fmt.Errorf("after the kill: %w", err)
	}
	return killed, wait.Sleep(ctx, w.Measure/2)
}

// stopMetering prepares the meter for a node's exit. The CPU time of the node's main process then leaves the host's total, but that of its
// orphaned children passes to init, where it must not count as a disturbance.
func (s *session) stopMetering(n *cluster.Node) error {
	all, errAll := (&cluster.Set{Nodes: []*cluster.Node{n}}).Meter().CPU()
	stat, errStat := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.PID()))
	if err := errors.Join(errAll, errStat); err != nil {
		return err
	}
	main, err := parseProcessCPU(string(stat))
	survivors := slices.DeleteFunc(slices.Clone(s.Processes().Nodes), func(other *cluster.Node) bool { return other == n })
	s.meter, s.orphans = (&cluster.Set{Nodes: survivors}).Meter(), all-main
	return err
}

func (l *timeline) recordDeliveries(ch *amqp.Channel, queue string, fail func(error)) error {
	if err := ch.Qos(Prefetch, 0, false); err != nil {
		return fmt.Errorf("set the prefetch count: %w", err)
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		return fmt.Errorf("consume from %s: %w", queue, err)
	}
	go func() {
		for d := range deliveries {
			l.locked(func() { l.delivered.add(binary.BigEndian.Uint64(d.Body), time.Now()) })
			if err := d.Ack(false); err != nil {
				fail(fmt.Errorf("acknowledge: %w", err))
			}
		}
		fail(fmt.Errorf("the consumer of %s ended", queue))
	}()
	return nil
}

func (l *timeline) recordConfirms(ch *amqp.Channel) error {
	if err := ch.Confirm(false); err != nil {
		return fmt.Errorf("enable confirms: %w", err)
	}
	confirms := ch.NotifyPublish(make(chan amqp.Confirmation, openWindow))
	go func() {
		for c := range confirms {
			l.locked(func() {
				if c.Ack {
					l.confirmed.add(c.DeliveryTag, time.Now())
				} else {
					l.rejected++
				}
			})
		}
	}()
	return nil
}

// publish sends messages at the workload's rate until ctx ends. Each body begins with the message's number, which is also its delivery tag.
func (l *timeline) publish(ctx context.Context, ch *amqp.Channel, w Workload, queue string) error {
	pace, err := newPacer(w.Rate, 0)
	if err != nil {
		return err
	}
	defer pace.timer.Close()
	body := make([]byte, w.Size)
	for ctx.Err() == nil {
		if _, err := pace.next(); err != nil {
			return err
		}
		l.locked(func() {
			l.published++
			binary.BigEndian.PutUint64(body, l.published)
		})
		if err := ch.Publish("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}); err != nil {
			return fmt.Errorf("publish: %w", err)
		}
	}
	return nil
}
