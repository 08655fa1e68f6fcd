//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/internal/wait"
)

// The queues of a Bulk workload, by index.
const (
	bulkQueue = iota
	quietQueue
	controlQueue
	bulkQueues // their number
)

const (
	// The unconfirmed messages of all bulk publishers together. Both exceed the 16 MiB that Warren admits by default.
	largeBulkWindow = 256
	smallBulkWindow = 20_000

	bulkMaxLength = 200 // the queues have no consumers, so this bounds their disk use

	quietSize  = 100 // bytes
	quietPause = 10 * time.Millisecond
)

// measureBulk measures the confirm latency of a quiet queue and of a control queue, while publishers saturate a third queue. All clients
// connect to the node that leads the three queues.
func (s *session) measureBulk(ctx context.Context, w Workload, r *Result) error {
	t := Topology{Name: w.Name, Queues: bulkQueues, Nodes: 1, NoConsumer: true, MaxLength: bulkMaxLength}
	if err := s.declare(ctx, t); err != nil {
		return err
	}
	if c, ok := s.Cluster.(warrenCluster); ok { // in RabbitMQ, every quorum queue is a Raft group of its own
		if err := c.separateControl(ctx, t); err != nil {
			return err
		}
	}
	bulk := t
	bulk.Queues = 1
	err := withLoad(ctx, s, w, bulk, func(ctx context.Context, l *load) error {
		s.delayed()
		cpu, err := s.observe(r, func() error {
			publishing, stop := context.WithCancel(ctx)
			defer stop()
			done := make(chan error, 1)
			go func() { done <- l.publish(publishing, math.MaxInt64, math.MaxInt) }()
			err := s.timeQuietQueues(ctx, w, t, r)
			stop()
			if err := errors.Join(err, <-done); err != nil {
				return err
			}
			return l.drain(ctx)
		})
		if err != nil {
			return err
		}
		r.Count = l.count()
		r.PerSec, r.CPU = float64(r.Count)/r.Seconds, micros(cpu)/float64(r.Count)
		r.Packets, r.Syncs = s.delayed()
		return s.checkLeaders(ctx, t)
	})
	if err != nil {
		return err
	}
	return s.delete(ctx, t)
}

// separateControl moves the control queue to another group of the same node, and checks that the other two queues share a group.
func (c warrenCluster) separateControl(ctx context.Context, t Topology) error {
	n := c.set.Nodes[t.Leader(controlQueue)]
	request := fmt.Sprintf(`{"node":%q,"separate":true}`, n.Name)
	if err := callAPI(ctx, n, http.MethodPut, "/warren/queues/%2F/"+t.Queue(controlQueue)+"/move", request, nil); err != nil {
		return fmt.Errorf("move the control queue: %w", err)
	}
	for {
		status, err := n.Status(ctx)
		if err != nil {
			return err
		}
		groups := map[string]uint64{}
		for _, q := range status.Queues {
			groups[q.Name] = q.Group
		}
		bulk, quiet, control := groups[t.Queue(bulkQueue)], groups[t.Queue(quietQueue)], groups[t.Queue(controlQueue)]
		if quiet != bulk {
			return fmt.Errorf("the quiet queue is in group %d, and does not share the bulk queue's group %d", quiet, bulk)
		}
		if control != bulk {
			return nil
		}
		if err := wait.Sleep(ctx, 20*time.Millisecond); err != nil {
			return fmt.Errorf("the control queue is still in group %d: %w", bulk, err)
		}
	}
}

// timeQuietQueues records the median confirm latencies of the quiet queue and the control queue. Each has its own connection.
func (s *session) timeQuietQueues(ctx context.Context, w Workload, t Topology, r *Result) error {
	start := time.Now().Add(w.Warm)
	queues, medians := []int{quietQueue, controlQueue}, []*time.Duration{&r.P50, &r.ControlP50}
	return wait.Parallel(len(queues), func(i int) error {
		return s.withChannel(t.Leader(queues[i]), func(ch *amqp.Channel) error {
			if err := errors.Join(ch.Confirm(false), wait.Sleep(ctx, time.Until(start))); err != nil {
				return err
			}
			var latency histogram
			for end := start.Add(w.Measure); latency.total == 0 || time.Now().Before(end); {
				took, err := timeConfirm(ch, t.Queue(queues[i]))
				if err := errors.Join(err, wait.Sleep(ctx, quietPause)); err != nil {
					return err
				}
				latency.add(took)
			}
			*medians[i] = latency.quantile(0.5)
			return nil
		})
	})
}

func timeConfirm(ch *amqp.Channel, queue string) (time.Duration, error) {
	sent := time.Now()
	confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, quietSize)})
	if err != nil {
		return 0, fmt.Errorf("publish to %s: %w", queue, err)
	}
	if !confirm.Wait() { // a timeout kills the cluster, which ends the wait
		return 0, fmt.Errorf("a message for %s was not confirmed", queue)
	}
	return time.Since(sent), nil
}
