package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
	"github.com/warrenmq/warren/test/mqttclient"
)

// sizingRest is the pause before a measurement. It lets the node take its first samples of the new objects' statistics.
const sizingRest = 6 * time.Second

// sizing adds one kind of object after another to a single node, and prints the node's growth for each object. -n is in thousands of
// objects of each kind.
func sizing(ctx context.Context, r *run) error {
	count, rest := r.size(10_000, 1000, 1000), sizingRest
	if r.short {
		rest = time.Second
	}
	return withCluster(ctx, r, cluster.Options{Size: 1, Protocols: true}, func(w *cluster.Warren) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		n, s := w.Nodes[0], newSite(count, 1)
		var channels []*amqp.Channel
		var conns idleConns
		defer func() { conns.leave() }()
		deliveries := make([]<-chan amqp.Delivery, count)
		each := func(do func(i int) error) func() error {
			return func() error { return sendAll(count, concurrentDials, 0, do) }
		}
		before, err := liveMemory(ctx, n)
		if err != nil {
			return err
		}
		r.printf("bytes for each of %d objects; live memory is the heap and the stacks, and resident memory excludes mapped files", count)
		for _, step := range []namedPhase{
			{"durable queue with a policy", func() error { return s.create(ctx, &w.Set) }},
			{"channel", func() (err error) {
				channels, err = openManyChannels(ctx, n.AMQP, count)
				return err
			}},
			{"direct binding", each(func(i int) error { return channels[i].QueueBind(s.names[i], s.names[i], "amq.direct", false, nil) })},
			{"consumer", each(func(i int) (err error) {
				deliveries[i], err = subscribe(channels[i], s.names[i])
				return err
			})},
			{"first message through all four", each(func(i int) error { return passMessage(channels[i], s.names[i], deliveries[i]) })},
			{"offline MQTT session, subscribed", func() error {
				if err := each(func(i int) error { return leaveSession(ctx, n, fmt.Sprint("device-", i)) })(); err != nil {
					return err
				}
				return awaitMetric(ctx, n, "warren_mqtt_sessions_disconnected", count)
			}},
			{"connection with one channel", func() (err error) {
				conns, err = connectAll(ctx, dialer{address: n.AMQP}, count, concurrentDials)
				return err
			}},
		} {
			if err := errors.Join(step.run(), wait.Sleep(ctx, rest)); err != nil {
				return fmt.Errorf("%s: %w", step.name, err)
			}
			after, err := liveMemory(ctx, n)
			if err != nil {
				return err
			}
			r.printf("%-34s %6d live, %6d resident", step.name, (after.heap-before.heap)/int64(count), (after.resident-before.resident)/int64(count))
			before = after
		}
		return nil
	})
}

// liveMemory measures a node after a garbage collection. Unlike measureMemory, it counts the goroutines' stacks with the heap.
func liveMemory(ctx context.Context, n *cluster.Node) (m nodeMemory, err error) {
	if m.heap, err = inUse(ctx, n); err != nil {
		return m, err
	}
	if err := n.FreeMemory(ctx); err != nil {
		return m, err
	}
	m.resident, err = n.OwnMemory()
	return m, err
}

// passMessage publishes a confirmed message through amq.direct, and acknowledges its delivery.
func passMessage(ch *amqp.Channel, key string, deliveries <-chan amqp.Delivery) error {
	if err := ch.Confirm(false); err != nil {
		return err
	}
	confirm, err := ch.PublishWithDeferredConfirm("amq.direct", key, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(key)})
	if err != nil {
		return err
	}
	if !confirm.Wait() {
		return fmt.Errorf("the message to %s was not confirmed", key)
	}
	return (<-deliveries).Ack(false) // fails if the subscription has ended
}

// leaveSession creates a persistent MQTT session with one QoS 1 subscription, and disconnects.
func leaveSession(ctx context.Context, n *cluster.Node, clientID string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", n.MQTT)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	c := mqttclient.New(conn, packet.V5)
	if err := mqttSucceeded(c.Connect(mqttclient.Persistent(clientID))); err != nil {
		return err
	}
	if err := c.Send(mqttclient.Subscribe("commands/"+clientID, 1)); err != nil {
		return err
	}
	return mqttSucceeded(c.Next())
}
