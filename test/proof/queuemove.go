package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/internal/moveplan"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	moveMessages  = 1_000_000
	moveShort     = 50_000
	moveBody      = 1 << 10
	moveWaitLimit = time.Second
	moveMargin    = 5 * time.Second // the clients run this long before and after the move
	movePrefetch  = 20
	moveAckPause  = 10 * time.Millisecond
)

// queueMove moves a queue with a backlog while clients use it. The -n flag sets the number of messages, in thousands.
func queueMove(ctx context.Context, r *run) error {
	count := r.size(moveMessages, moveShort, 1000)
	options := cluster.Options{Env: []string{"WARREN_BALANCE_QUEUES=false"}} // the requested move must be the only one
	return withCluster(ctx, r, options, func(w *cluster.Warren) error {
		m := &moveRun{run: r, w: w, moving: pump{queue: "moving", size: moveBody, window: 4000}, neighbor: pump{queue: "neighbor", size: moveBody, window: 4000}}
		if err := m.declareQueues(ctx); err != nil {
			return err
		}
		if err := m.moving.fill(ctx, m.source, count); err != nil {
			return err
		}
		r.printf("%d messages of %d bytes are in a queue that %s leads", count, moveBody, m.source.Name)
		longest, err := m.moveUnderLoad(ctx)
		if err != nil {
			return err
		}
		for _, p := range []*pump{&m.moving, &m.neighbor} {
			if err := errors.Join(p.drain(ctx, m.target, int(p.next-p.expected)), empty(ctx, m.target, p.queue)); err != nil {
				return fmt.Errorf("drain %s: %w", p.queue, err)
			}
			r.printf("%s: all %d confirmed messages arrived once and in order, and none was flagged as redelivered", p.queue, p.next)
		}
		if longest > moveWaitLimit {
			return fmt.Errorf("a client waited %v, more than %v", longest.Round(time.Millisecond), moveWaitLimit)
		}
		return nil
	})
}

// moveRun is the state of the move proof.
type moveRun struct {
	*run
	w                     *cluster.Warren
	source, target, third *cluster.Node
	moving, neighbor      pump
}

// queuePlacement is the part of the HTTP API's description of a queue that a move changes.
type queuePlacement struct {
	Node  string
	Group uint64
	Move  moveplan.Status
}

func placementOf(ctx context.Context, n *cluster.Node, queue string) (p queuePlacement, err error) {
	text, err := httpRequest(ctx, http.MethodGet, apiURL(n, "queues/%2F/"+queue+"?columns=node,group,move"), nil)
	if err != nil {
		return p, fmt.Errorf("read queue %s: %w", queue, err)
	}
	err = json.Unmarshal(text, &p)
	return p, err
}

// declareQueues declares both queues in one queue group, and assigns the nodes' roles.
func (m *moveRun) declareQueues(ctx context.Context) error {
	if err := errors.Join(limited(ctx, healthyLimit, m.w.AwaitWhole), limited(ctx, healthyLimit, m.w.AwaitHome)); err != nil {
		return err
	}
	m.source, m.target, m.third = m.w.Nodes[0], m.w.Nodes[1], m.w.Nodes[2]
	var placed []queuePlacement
	for _, queue := range []string{m.moving.queue, m.neighbor.queue} {
		if err := declare(ctx, m.source, queue); err != nil {
			return err
		}
		p, err := placementOf(ctx, m.source, queue)
		if err != nil {
			return err
		}
		placed = append(placed, p)
	}
	if placed[0] != placed[1] || placed[0].Node != m.source.Name {
		return fmt.Errorf("the queues must share a queue group that %s leads, but are in %+v", m.source.Name, placed)
	}
	return nil
}

// moveUnderLoad moves the queue while the clients run, and returns their longest wait.
func (m *moveRun) moveUnderLoad(ctx context.Context) (longest time.Duration, err error) {
	before, err := eachNode(m.w, rss)
	if err != nil {
		return 0, err
	}
	memory := watchPeaks(ctx, m.w, 100*time.Millisecond, rss)
	clients := []*timedClient{
		{name: "publisher", pump: &m.moving, node: m.third, work: (*timedClient).publish},
		{name: "consumer", pump: &m.moving, node: m.target, work: (*timedClient).consume},
		{name: "neighbor's publisher", pump: &m.neighbor, node: m.third, work: (*timedClient).publish},
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	start, end := time.Now().Add(moveMargin), make(chan struct{})
	failure := wait.Parallel(len(clients)+1, func(i int) (err error) {
		if i < len(clients) {
			err = clients[i].run(ctx, start, end)
		} else {
			err = m.moveAt(ctx, start)
			close(end)
		}
		if err != nil {
			cancel()
		}
		return err
	})
	if err := errors.Join(failure, memory.stop()); err != nil {
		return 0, err
	}
	for _, c := range clients {
		m.printf("%s on %s: longest wait %d ms (limit %d), %.1f s after the request; %d ms before the move; %d messages",
			c.name, c.node.Name, c.longest.Milliseconds(), moveWaitLimit.Milliseconds(), c.longestAt.Seconds(), c.baseline.Milliseconds(), c.messages)
		longest = max(longest, c.longest)
	}
	for i, peak := range memory.highest() {
		m.printf("%s: peak resident memory %d MiB; %d MiB before the move", m.w.Nodes[i].Name, peak>>20, before[i]>>20)
	}
	return longest, nil
}

// moveAt requests the move at the given time, and returns moveMargin after the move has completed.
func (m *moveRun) moveAt(ctx context.Context, start time.Time) error {
	time.Sleep(time.Until(start))
	if _, err := httpRequest(ctx, http.MethodPut, apiURL(m.third, "warren/queues/%2F/"+m.moving.queue+"/move"), moveplan.Request{Node: m.target.Name}); err != nil {
		return fmt.Errorf("request the move: %w", err)
	}
	for ; ; time.Sleep(100 * time.Millisecond) {
		p, err := placementOf(ctx, m.third, m.moving.queue)
		if err != nil {
			return err
		}
		if p.Move.State == moveplan.Failed {
			return fmt.Errorf("the move failed after %.1f s: %s", time.Since(start).Seconds(), p.Move.Failure)
		}
		if p.Move.State == moveplan.Completed && p.Node == m.target.Name {
			break
		}
	}
	m.printf("moved to %s in %.1f s", m.target.Name, time.Since(start).Seconds())
	time.Sleep(moveMargin)
	for _, line := range m.source.Log.Matching(0, "queue moved") {
		_, held, _ := strings.Cut(line, "held_for=")
		m.printf("%s held the queue for %s", m.source.Name, held)
	}
	return nil
}

// timedClient handles one message at a time on one connection, and records its longest waits for the broker.
type timedClient struct {
	name string
	pump *pump
	node *cluster.Node
	work func(c *timedClient, ch *amqp.Channel, end <-chan struct{}) error

	start             time.Time     // of the move
	baseline, longest time.Duration // the longest waits that ended before and after start
	longestAt         time.Duration // when the longest wait began, relative to start
	messages          int
}

// run works until end is closed.
func (c *timedClient) run(ctx context.Context, start time.Time, end <-chan struct{}) error {
	c.start = start
	if err := withChannel(ctx, c.node.AMQP, pumpHeartbeat, func(ch *amqp.Channel) error { return c.work(c, ch, end) }); err != nil {
		return fmt.Errorf("%s: %w", c.name, err)
	}
	return nil
}

// waited records a wait that has just ended.
func (c *timedClient) waited(since time.Time) {
	c.messages++
	if d := time.Since(since); time.Now().Before(c.start) {
		c.baseline = max(c.baseline, d)
	} else if d > c.longest {
		c.longest, c.longestAt = d, since.Sub(c.start)
	}
}

// publish waits for each confirm before it publishes the next message.
func (c *timedClient) publish(ch *amqp.Channel, end <-chan struct{}) error {
	if err := ch.Confirm(false); err != nil {
		return fmt.Errorf("confirms: %w", err)
	}
	for p, body := c.pump, make([]byte, c.pump.size); ; p.next++ {
		select {
		case <-end:
			return nil
		default:
		}
		stamp(body, p.next)
		began := time.Now()
		confirm, err := ch.PublishWithDeferredConfirm("", p.queue, false, false, amqp.Publishing{Body: body, DeliveryMode: amqp.Persistent})
		if err != nil {
			return fmt.Errorf("publish message %d: %w", p.next, err)
		}
		if !confirm.Wait() {
			return fmt.Errorf("message %d was not confirmed", p.next)
		}
		c.waited(began)
	}
}

// consume keeps its prefetch window full of unacknowledged messages. It acknowledges the oldest one after a pause, and waits for the next
// delivery.
func (c *timedClient) consume(ch *amqp.Channel, end <-chan struct{}) error {
	if err := ch.Qos(movePrefetch, 0, false); err != nil {
		return fmt.Errorf("prefetch: %w", err)
	}
	deliveries, err := ch.Consume(c.pump.queue, c.name, false, false, false, false, nil)
	if err != nil {
		return fmt.Errorf("consume: %w", err)
	}
	for {
		began := time.Now()
		d, ok := <-deliveries
		if !ok {
			return errors.New("the consumer was canceled, or its channel was closed")
		}
		c.waited(began)
		if err := c.pump.take(d); err != nil {
			return err
		}
		if d.DeliveryTag < movePrefetch {
			continue
		}
		select {
		case <-end: // the window is full, so no delivery is in flight, and nothing is requeued
			return errors.Join(ch.Cancel(c.name, false), d.Ack(true), ch.Close())
		case <-time.After(moveAckPause):
		}
		if err := ch.Ack(d.DeliveryTag-movePrefetch+1, false); err != nil {
			return fmt.Errorf("acknowledge: %w", err)
		}
	}
}
