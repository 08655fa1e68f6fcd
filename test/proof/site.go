package main

import (
	"context"
	"fmt"
	"net/http"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	channelsPerConnection = 100
	siteDeclarers         = 24 // number of connections that declare queues concurrently
	sitePrefetch          = 10
)

// site is a set of durable queues, each of which matches exactly one of the site's policies.
type site struct {
	fleet
	policies int
}

func newSite(queues, policies int) *site {
	s := &site{policies: policies}
	for i := range queues {
		s.names = append(s.names, s.queueName(i))
	}
	return s
}

func (s *site) queueName(i int) string { return fmt.Sprintf("app-%d.queue-%d", i%s.policies, i) }

func apiURL(n *cluster.Node, path string) string {
	return "http://guest:guest@" + n.HTTP + "/api/" + path
}

// create sets the policies, and then declares the queues through all nodes. The policies never drop a message.
func (s *site) create(ctx context.Context, nodes *cluster.Set) error {
	for i := range s.policies {
		policy := map[string]any{"pattern": fmt.Sprintf(`^app-%d\.`, i), "apply-to": "queues",
			"definition": map[string]any{"max-length": 100_000 + i, "overflow": "reject-publish"}}
		if _, err := httpRequest(ctx, http.MethodPut, apiURL(nodes.Nodes[0], fmt.Sprint("policies/%2F/app-", i)), policy); err != nil {
			return fmt.Errorf("set policy %d: %w", i, err)
		}
	}
	return s.spread(ctx, nodes.Addrs(), siteDeclarers, func(ch *amqp.Channel, from, to int) error {
		for _, name := range s.names[from:to] {
			if _, err := ch.QueueDeclare(name, true, false, false, false, nil); err != nil {
				return fmt.Errorf("declare %s: %w", name, err)
			}
		}
		return nil
	})
}

// await waits until a node reports the site's queues, a policy on the first queue, and the given numbers of channels and consumers.
func (s *site) await(ctx context.Context, n *cluster.Node, channels, consumers int) error {
	type totals struct{ Queues, Channels, Consumers int }
	ctx, cancel := context.WithTimeout(ctx, settleLimit)
	defer cancel()
	return wait.Poll(ctx, time.Second, func() error {
		var got struct {
			Totals totals `json:"object_totals"`
			Policy string
		}
		for _, path := range []string{"overview", "queues/%2F/" + s.names[0]} {
			if err := httpcall.JSON(ctx, http.DefaultClient, http.MethodGet, apiURL(n, path), "", &got); err != nil {
				return err
			}
		}
		if want := (totals{len(s.names), channels, consumers}); got.Totals != want || got.Policy != "app-0" {
			return fmt.Errorf("%s reports %+v and the policy %q, want %+v and app-0", n.Name, got.Totals, got.Policy, want)
		}
		return nil
	})
}

// openChannels opens a connection with count channels. The connection is dropped when ctx ends, which the caller must ensure.
func openChannels(ctx context.Context, addr string, count int) ([]*amqp.Channel, error) {
	conn, ch, err := workload.OpenChannel(ctx, addr, time.Minute)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, conn.Drop)
	channels := []*amqp.Channel{ch}
	for len(channels) < count {
		if ch, err = conn.Channel(); err != nil {
			return nil, fmt.Errorf("open a channel on %s: %w", addr, err)
		}
		channels = append(channels, ch)
	}
	return channels, nil
}

// openManyChannels is like openChannels, but spreads the channels over connections. count must be a multiple of channelsPerConnection.
func openManyChannels(ctx context.Context, addr string, count int) ([]*amqp.Channel, error) {
	all := make([]*amqp.Channel, count)
	return all, sendAll(count/channelsPerConnection, concurrentDials, 0, func(i int) error {
		channels, err := openChannels(ctx, addr, channelsPerConnection)
		copy(all[i*channelsPerConnection:], channels)
		return err
	})
}

// subscribe starts a consumer with a prefetch limit and manual acknowledgements.
func subscribe(ch *amqp.Channel, queue string) (deliveries <-chan amqp.Delivery, err error) {
	if err = ch.Qos(sitePrefetch, 0, false); err == nil {
		deliveries, err = ch.Consume(queue, "", false, false, false, false, nil)
	}
	if err != nil {
		return nil, fmt.Errorf("consume from %s: %w", queue, err)
	}
	return deliveries, nil
}
