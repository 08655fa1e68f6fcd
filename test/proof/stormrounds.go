package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

// loadRounds sends rounds of requests to one cluster. Every request comes from a new client.
type loadRounds struct {
	cluster *cluster.Warren
	prepare prepareRequest
	clients int // the number of clients in earlier rounds
}

// roundResult holds the measurements of one round.
type roundResult struct {
	loadCost
	requests       int
	arrival        time.Duration // the time until the last request started
	completedEarly int64         // the number of requests that completed before the last one started
}

func (r roundResult) rate() float64 { return float64(r.requests) / r.elapsed.Seconds() }

func (r roundResult) String() string {
	n := int64(r.requests)
	return fmt.Sprintf("%d requests at %.0f/s; CPU per request: %d µs in the nodes, %d µs in the clients; the nodes used %.2f cores",
		n, r.rate(), r.nodeCPU.Microseconds()/n, r.clientCPU.Microseconds()/n, r.nodeCPU.Seconds()/r.elapsed.Seconds())
}

// run measures one round, and then disconnects its clients. It waits for their cleanup, which would otherwise slow down the next round.
// See sendAll for concurrency and interval.
func (l *loadRounds) run(ctx context.Context, count, concurrency int, interval time.Duration) (roundResult, error) {
	online, disconnect := context.WithCancel(ctx)
	defer disconnect()
	nodes, requests := l.cluster.Nodes, make([]func() error, count)
	err := sendAll(count, pacedRequests, 0, func(i int) (err error) {
		requests[i], err = l.prepare(online, nodes[i%len(nodes)], l.clients+i)
		return err
	})
	if err != nil {
		return roundResult{}, err
	}
	l.clients += count
	result, err := l.measure(requests, concurrency, interval)
	if err != nil {
		return roundResult{}, err
	}
	disconnect()
	return result, limited(ctx, cleanupLimit, l.awaitIdle)
}

func (l *loadRounds) measure(requests []func() error, concurrency int, interval time.Duration) (result roundResult, err error) {
	result.requests = len(requests)
	result.loadCost, err = measureCost(&l.cluster.Set, func() error {
		var started, completed atomic.Int64
		began := time.Now()
		return sendAll(len(requests), concurrency, interval, func(i int) error {
			defer completed.Add(1)
			last := started.Add(1) == int64(len(requests))
			if last {
				result.arrival, result.completedEarly = time.Since(began), completed.Load()
			}
			return requests[i]()
		})
	})
	return result, err
}

// awaitIdle waits until no node has a connection or an unpublished will.
func (l *loadRounds) awaitIdle(ctx context.Context) error {
	for _, family := range []string{"rabbitmq_connections", "warren_mqtt_pending_wills"} {
		for _, n := range l.cluster.Nodes {
			if err := awaitMetric(ctx, n, family, 0); err != nil {
				return err
			}
		}
	}
	return nil
}
