package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const costPolicies = 40

// requestCosts is a broker's CPU time for one request of each kind.
type requestCosts struct{ read, declare time.Duration }

// costWorkload is the measurement of one broker at one size.
type costWorkload struct {
	r                       *run
	queues, reads, declares int
	window                  time.Duration // a measurement lasts a multiple of this; in a full run, RabbitMQ's statistics interval
}

// requestCost compares the CPU time that one node of Warren and of RabbitMQ needs to read a queue over HTTP, and to declare a durable
// queue. It runs with -n thousand queues and with a tenth of that. It reports the ratios without checking them.
func requestCost(ctx context.Context, r *run) error {
	root, err := cluster.Root()
	if err != nil {
		return err
	}
	large := r.size(10_000, 1000, 1000)
	var skipped error
	for _, queues := range []int{large / 10, large} {
		load := costWorkload{r: r, queues: queues, reads: 1000, declares: 300, window: 5 * time.Second}
		if r.short {
			load.reads, load.declares, load.window = 100, 30, time.Second
		}
		r.printf("%d queues, %d consumers and %d policies:", queues, load.consumers(), costPolicies)
		var warren requestCosts
		if err := withCluster(ctx, r, cluster.Options{Size: 1}, func(w *cluster.Warren) (err error) {
			warren, err = load.measure(ctx, "Warren", &w.Set)
			return err
		}); err != nil {
			return err
		}
		nodes, err := cluster.RunRabbitMQWith(ctx, cluster.RabbitMQOptions{Size: 1, Prefix: filepath.Join(root, "bin", "rabbitmq"), Plugins: []string{"rabbitmq_management"}})
		if errors.Is(err, cluster.ErrNotInstalled) {
			skipped = fmt.Errorf("%w: only Warren was measured; run make rabbitmq: %w", errSkipped, err)
			continue
		}
		if err != nil {
			return err
		}
		rabbit, err := load.measure(ctx, "RabbitMQ", nodes)
		if err := errors.Join(err, nodes.Close()); err != nil {
			return fmt.Errorf("RabbitMQ: %w", err)
		}
		r.printf("  a read costs %s\n  a declare costs %s", costRatio(warren.read, rabbit.read), costRatio(warren.declare, rabbit.declare))
	}
	return skipped
}

func costRatio(warren, rabbit time.Duration) string {
	if warren <= 0 || rabbit <= 0 {
		return "too little to tell from the variation of the idle CPU time"
	}
	return fmt.Sprintf("%.2f times RabbitMQ's CPU time (target below 1: %s)", warren.Seconds()/rabbit.Seconds(), againstTarget(warren < rabbit))
}

// consumers returns the number of consumers: 40% of the queues, rounded up to full connections. Each has its own queue and channel.
func (l costWorkload) consumers() int {
	return (l.queues*2/5 + channelsPerConnection - 1) / channelsPerConnection * channelsPerConnection
}

// measure builds the site on a broker, and then sends the requests one at a time.
func (l costWorkload) measure(ctx context.Context, broker string, nodes *cluster.Set) (costs requestCosts, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, n := newSite(l.queues, costPolicies), nodes.Nodes[0]
	if err := s.create(ctx, nodes); err != nil {
		return costs, err
	}
	channels, err := openManyChannels(ctx, n.AMQP, l.consumers())
	if err != nil {
		return costs, err
	}
	if err := sendAll(len(channels), concurrentDials, 0, func(i int) error {
		_, err := subscribe(channels[i], s.names[i])
		return err
	}); err != nil {
		return costs, err
	}
	if err := errors.Join(s.await(ctx, n, len(channels), len(channels)), wait.Sleep(ctx, 2*l.window)); err != nil {
		return costs, err
	}
	costs.read, err = l.cpuPerRequest(ctx, broker+" reads a queue", nodes, l.reads, func(i int) error {
		_, err := httpRequest(ctx, http.MethodGet, apiURL(n, "queues/%2F/"+s.names[i*l.queues/l.reads]), nil)
		return err
	})
	if err != nil {
		return costs, err
	}
	err = withChannel(ctx, n.AMQP, time.Minute, func(ch *amqp.Channel) (err error) {
		costs.declare, err = l.cpuPerRequest(ctx, broker+" declares a queue", nodes, l.declares, func(i int) error {
			_, err := ch.QueueDeclare(s.queueName(l.queues+i), true, false, false, false, nil)
			return err
		})
		return err
	})
	return costs, err
}

// cpuPerRequest returns the broker's CPU time for one request. It subtracts the CPU time that the idle broker uses in the same time.
func (l costWorkload) cpuPerRequest(ctx context.Context, what string, nodes *cluster.Set, count int, request func(i int) error) (time.Duration, error) {
	idle, err := measureCost(nodes, func() error { return wait.Sleep(ctx, l.window) })
	if err != nil {
		return 0, err
	}
	busy, err := measureCost(nodes, func() error {
		began := time.Now()
		for i := range count {
			if err := request(i); err != nil {
				return fmt.Errorf("%s: %w", what, err)
			}
		}
		return wait.Sleep(ctx, l.window-time.Since(began)%l.window)
	})
	if err != nil {
		return 0, err
	}
	background := time.Duration(float64(idle.nodeCPU) * busy.elapsed.Seconds() / idle.elapsed.Seconds())
	each := (busy.nodeCPU - background) / time.Duration(count)
	l.r.printf("  %-26s %7.3f ms (%d ms of CPU time for %d requests, minus %d ms that the idle node uses)",
		what, 1000*each.Seconds(), busy.nodeCPU.Milliseconds(), count, background.Milliseconds())
	return each, nil
}
