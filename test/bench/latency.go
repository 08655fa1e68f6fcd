//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/internal/wait"
)

// deliveryPause separates the messages of a Latency workload. It lets the broker finish the previous delivery, so that each message finds
// a waiting consumer.
const deliveryPause = 4 * time.Millisecond

// measureLatency measures the time from a persistent publish to its delivery on another connection. Both connect to the queue's leader.
func (s *session) measureLatency(ctx context.Context, w Workload, t Topology, r *Result) error {
	return s.withChannel(t.Leader(0), func(consumer *amqp.Channel) error {
		deliveries, err := consumer.Consume(t.Queue(0), "", w.NoAck, false, false, false, nil)
		if err != nil {
			return fmt.Errorf("consume from %s: %w", t.Queue(0), err)
		}
		return s.withChannel(t.Leader(0), func(publisher *amqp.Channel) error {
			message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, w.Size)}
			publish := func() error { return publisher.Publish("", t.Queue(0), false, false, message) }
			if _, _, err := timeDeliveries(ctx, w.Warm, publish, deliveries, w.NoAck); err != nil {
				return fmt.Errorf("warm-up: %w", err)
			}
			var latency *histogram
			cpu, err := s.observe(r, func() (err error) {
				latency, r.Count, err = timeDeliveries(ctx, w.Measure, publish, deliveries, w.NoAck)
				return err
			})
			if err != nil {
				return err
			}
			r.PerSec, r.CPU = float64(r.Count)/r.Seconds, micros(cpu)/float64(r.Count)
			r.DeliveredPerSec, r.P50, r.P99 = r.PerSec, latency.quantile(0.5), latency.quantile(0.99)
			return s.checkLeaders(ctx, t)
		})
	})
}

// timeDeliveries publishes one message at a time for the given duration. It returns their latencies and their number, which is at least 1.
func timeDeliveries(
	ctx context.Context, duration time.Duration, publish func() error, deliveries <-chan amqp.Delivery, noAck bool,
) (latency *histogram, count int64, err error) {
	latency = new(histogram)
	for end := time.Now().Add(duration); count == 0 || time.Now().Before(end); count++ {
		sent := time.Now()
		if err := publish(); err != nil {
			return nil, 0, fmt.Errorf("publish: %w", err)
		}
		d, ok := <-deliveries // a timeout kills the cluster, which closes the channel
		if !ok {
			return nil, 0, errors.New("an expected delivery did not arrive")
		}
		latency.add(time.Since(sent))
		if !noAck {
			err = d.Ack(false)
		}
		if err := errors.Join(err, wait.Sleep(ctx, deliveryPause)); err != nil {
			return nil, 0, err
		}
	}
	return latency, count, nil
}
