package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
	"github.com/warrenmq/warren/test/mqttclient"
)

const (
	retainedMemoryLimit  = 200_000_000 // resident bytes that a million retained topics add to a node
	retainedWriteLimit   = 2.0         // bytes written for a retained update, relative to a queued message
	retainedPayloadBytes = 100
	retainedWindow       = 500 // messages in flight for each publisher
	retainedSites        = 10  // the listing selects the topics of one site
	// retainedStride is a prime. Stepping through the topics by this number visits each topic once, in a scattered order.
	retainedStride = 7919
)

// retainedTopics measures the cost of retained MQTT messages: memory, the time to list them, and the disk writes of their updates.
func retainedTopics(ctx context.Context, r *run) error {
	topics := r.size(1_000_000, 20_000, 100_000)
	updates := topicLoad{name: "retained updates", messages: topics / 5, topics: topics, stride: retainedStride, retain: true}
	queued, err := queuedMessageWrites(ctx, r, updates)
	if err != nil {
		return err
	}
	limits := []string{fmt.Sprint("--mqtt-retained-max-messages=", topics), "--mqtt-retained-max-size=1GiB"}
	return withCluster(ctx, r, cluster.Options{Protocols: true, Args: limits}, func(w *cluster.Warren) error {
		baseline, err := eachNode(w, (*cluster.Node).Resident)
		if err != nil {
			return err
		}
		_, err = topicLoad{name: "new retained topics", messages: topics, topics: topics, stride: 1, retain: true}.measureWrites(ctx, r, w)
		if err != nil {
			return err
		}
		failures := errors.Join(checkRetainedMemory(r, w, slices.Min(baseline)), listRetained(ctx, r, w, topics/retainedSites))
		updated, err := updates.measureWrites(ctx, r, w)
		if err != nil {
			return errors.Join(failures, err)
		}
		if queued == 0 {
			r.printf("writes are not compared, because this file system does not count them")
			return failures
		}
		r.printf("a retained update writes %.2f times as much as a queued message (limit %.0f)", updated/queued, retainedWriteLimit)
		if !r.short && updated > retainedWriteLimit*queued { // The short form has too few commits for a stable ratio.
			return errors.Join(failures, errors.New("retained updates write too much"))
		}
		return failures
	})
}

// queuedMessageWrites sends a load to a durable queue without the retain flag. It returns the bytes that a node writes per message.
func queuedMessageWrites(ctx context.Context, r *run, load topicLoad) (bytes float64, err error) {
	load.name, load.retain = "queued messages", false
	err = withCluster(ctx, r, cluster.Options{Protocols: true}, func(w *cluster.Warren) error {
		if err := declare(ctx, w.Nodes[0], "states"); err != nil {
			return err
		}
		err := onChannel(ctx, w.Nodes[0].AMQP, func(ch *amqp.Channel) error { return ch.QueueBind("states", "#", "amq.topic", false, nil) })
		if err != nil {
			return fmt.Errorf("bind the queue: %w", err)
		}
		bytes, err = load.measureWrites(ctx, r, w)
		return err
	})
	return bytes, err
}

// checkRetainedMemory compares the resident memory of the nodes with baseline, the resident memory of an empty node.
func checkRetainedMemory(r *run, w *cluster.Warren, baseline int64) error {
	resident, err := eachNode(w, (*cluster.Node).Resident)
	if err != nil {
		return err
	}
	least, most := slices.Min(resident), slices.Max(resident)
	r.printf("resident memory of a node: %d to %d MB, up to %d MB more than an empty node (limit %d)",
		least/1e6, most/1e6, (most-baseline)/1e6, retainedMemoryLimit/1_000_000)
	if most-baseline > retainedMemoryLimit {
		return errors.New("the retained topics take too much memory")
	}
	return nil
}

// listRetained lists one site's retained messages through the HTTP API of each node.
func listRetained(ctx context.Context, r *run, w *cluster.Warren, want int) error {
	for _, n := range w.Nodes {
		began := time.Now()
		body, err := httpRequest(ctx, http.MethodGet, "http://guest:guest@"+n.HTTP+"/api/warren/mqtt/retained/%2F?topic_filter=sites/0/%23", nil)
		if err != nil {
			return fmt.Errorf("list retained messages through %s: %w", n.Name, err)
		}
		took := time.Since(began)
		var listed []struct{}
		if err := json.Unmarshal(body, &listed); err != nil {
			return fmt.Errorf("decode the list from %s: %w", n.Name, err)
		}
		if len(listed) != want {
			return fmt.Errorf("%s listed %d retained messages, want %d", n.Name, len(listed), want)
		}
		r.printf("%s listed %d retained messages in %.1f s", n.Name, want, took.Seconds())
	}
	return nil
}

// topicLoad publishes QoS 1 messages to different topics, with one publisher per node.
type topicLoad struct {
	name           string
	messages       int
	topics, stride int // message i goes to topic i*stride modulo topics
	retain         bool
}

// measureWrites runs the load. It returns the bytes per message that were written to disk by the node that wrote the most.
func (l topicLoad) measureWrites(ctx context.Context, r *run, w *cluster.Warren) (float64, error) {
	before, err := eachNode(w, (*cluster.Node).Written)
	if err != nil {
		return 0, err
	}
	began, nodes := time.Now(), len(w.Nodes)
	err = wait.Parallel(nodes, func(i int) error { return l.publish(ctx, w.Nodes[i], l.messages*i/nodes, l.messages*(i+1)/nodes) })
	if err != nil {
		return 0, fmt.Errorf("publish %s: %w", l.name, err)
	}
	written, err := eachNode(w, (*cluster.Node).Written)
	if err != nil {
		return 0, err
	}
	for i := range written {
		written[i] -= before[i]
	}
	each := float64(slices.Max(written)) / float64(l.messages)
	r.printf("%d %s in %.1f s: a node wrote %.0f bytes for each", l.messages, l.name, time.Since(began).Seconds(), each)
	return each, nil
}

// publish sends the messages with the numbers in [first, end).
func (l topicLoad) publish(ctx context.Context, n *cluster.Node, first, end int) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", n.MQTT)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	c, payload := mqttclient.New(conn, packet.V5), make([]byte, retainedPayloadBytes)
	if err := mqttSucceeded(c.Connect(mqttclient.Clean(n.Name))); err != nil {
		return err
	}
	for ; first < end; first += retainedWindow {
		window := make([]mqttclient.Encodable, min(retainedWindow, end-first))
		for i := range window {
			device := (first + i) * l.stride % l.topics
			topic := fmt.Appendf(nil, "sites/%d/devices/%07d/state", device*retainedSites/l.topics, device)
			window[i] = &packet.Publish{ID: uint16(i + 1), QoS: 1, Retain: l.retain, Topic: topic, Payload: payload}
		}
		if err := c.Send(window...); err != nil {
			return err
		}
		for range window {
			if err := mqttSucceeded(c.Next()); err != nil {
				return err
			}
		}
	}
	return nil
}

// mqttSucceeded returns an error if a response could not be read or reports a failure.
func mqttSucceeded(response mqttclient.Packet, err error) error {
	if err == nil && slices.ContainsFunc(response.Reasons, packet.Reason.Failed) {
		return fmt.Errorf("refused with %v", response)
	}
	return err
}
