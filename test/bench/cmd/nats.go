package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/warrenmq/warren/test/bench"
	"github.com/warrenmq/warren/test/cluster"
)

const (
	attemptLimit = time.Second // timeout per request, because a leaderless JetStream group never responds
	retryDelay   = 20 * time.Millisecond
)

// natsCluster maps the workloads to JetStream. A queue becomes a work-queue stream with one durable pull consumer. An exchange and its
// queues become one stream with a consumer per queue, so a fanout message is stored only once. A transient queue becomes a core NATS
// subscription.
type natsCluster struct{ set *cluster.Set }

func natsBroker(id, title, version string, o cluster.NATSOptions) bench.Broker {
	return bench.Broker{ID: id, Title: title, Version: version, Start: func(ctx context.Context, nodes int) (bench.Cluster, error) {
		o.Size = nodes
		set, err := cluster.RunNATS(ctx, o)
		if err != nil {
			return nil, err
		}
		c := natsCluster{set}
		if err := c.awaitJetStream(ctx); err != nil {
			return nil, errors.Join(err, set.Close())
		}
		return c, nil
	}}
}

// awaitJetStream waits until the cluster can place a stream on all nodes.
func (c natsCluster) awaitJetStream(ctx context.Context) error {
	client, err := c.connect(0)
	if err != nil {
		return err
	}
	defer client.conn.Close()
	err = retry(ctx, attemptLimit/4, func(ctx context.Context) error {
		_, err := client.js.AccountInfo(ctx)
		return err
	})
	if err == nil {
		err = retry(ctx, attemptLimit, func(ctx context.Context) error {
			_, err := client.js.CreateStream(ctx, jetstream.StreamConfig{Name: "ready", Replicas: bench.Nodes})
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("wait for JetStream: %w", err)
	}
	return client.js.DeleteStream(ctx, "ready")
}

// retry repeats attempt until it succeeds or ctx ends.
func retry(ctx context.Context, limit time.Duration, attempt func(context.Context) error) error {
	for {
		limited, cancel := context.WithTimeout(ctx, limit)
		err := attempt(limited)
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(retryDelay)
	}
}

func (c natsCluster) Processes() *cluster.Set { return c.set }

func (c natsCluster) Connect(node int) (bench.Client, error) {
	client, err := c.connect(node)
	if err != nil {
		return nil, err
	}
	return client, nil
}

func (c natsCluster) connect(node int) (*natsClient, error) {
	n := c.set.Nodes[node]
	conn, err := nats.Connect(n.AMQP, nats.NoReconnect(), nats.Timeout(30*time.Second), nats.PingInterval(bench.Heartbeat))
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", n.AMQP, err)
	}
	js, err := jetstream.New(conn)
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("create a JetStream client: %w", err)
	}
	return &natsClient{node: n.Name, conn: conn, js: js, closed: make(chan struct{})}, nil
}

// Leaders returns the leader of each queue's JetStream consumer. The value is -1 if the queue's stream is not led by the expected node.
func (c natsCluster) Leaders(ctx context.Context, t bench.Topology) ([]int, error) {
	client, err := c.connect(0)
	if err != nil {
		return nil, err
	}
	defer client.conn.Close()
	leaders := make([]int, t.Queues)
	for queue := range leaders {
		name, owner := streamOf(t, queue)
		info, err := client.streamGroup(ctx, name)
		if err != nil {
			return nil, err
		}
		if leaders[queue] = c.leader(info); leaders[queue] != t.Leader(owner) {
			leaders[queue] = -1
		} else if !t.NoConsumer {
			if info, err = client.consumerGroup(ctx, name, t.Queue(queue)); err != nil {
				return nil, err
			}
			leaders[queue] = c.leader(info)
		}
	}
	return leaders, nil
}

func (c natsCluster) leader(group *jetstream.ClusterInfo) int {
	if group == nil || len(group.Replicas) != bench.Nodes-1 { // Replicas lists only the followers
		return -1
	}
	return slices.IndexFunc(c.set.Nodes, func(n *cluster.Node) bool { return n.Name == group.Leader })
}

// streamOf returns the JetStream stream that holds a queue's messages. owner is the index of the queue whose Declare creates the stream.
func streamOf(t bench.Topology, queue int) (name string, owner int) {
	if t.Routing == bench.Direct {
		return t.Queue(queue), queue
	}
	return t.Name, 0
}

type natsClient struct {
	node      string
	conn      *nats.Conn
	js        jetstream.JetStream
	consumers []jetstream.ConsumeContext
	closed    chan struct{}
	confirms  sync.WaitGroup
}

func (c *natsClient) Declare(ctx context.Context, t bench.Topology, queue int) error {
	stream, owner := streamOf(t, queue)
	if queue == owner {
		config := jetstream.StreamConfig{Name: stream, Replicas: bench.Nodes, Storage: jetstream.FileStorage, Retention: jetstream.WorkQueuePolicy}
		if t.Routing != bench.Direct {
			config.Subjects = []string{t.Name + ".>"}
		}
		if t.Routing == bench.Fanout { // fanout needs several consumers per subject, but WorkQueuePolicy allows only one
			config.Retention = jetstream.InterestPolicy
		}
		if _, err := c.js.CreateStream(ctx, config); err != nil {
			return fmt.Errorf("create stream %s: %w", stream, err)
		}
		if t.NoConsumer { // skip the leadership transfer below, which would distort the timing of the declare workload
			return nil
		}
		if err := c.takeLeadership(ctx, "STREAM.LEADER.STEPDOWN."+stream, func(ctx context.Context) (*jetstream.ClusterInfo, error) {
			return c.streamGroup(ctx, stream)
		}); err != nil {
			return err
		}
	}
	name := t.Queue(queue)
	config := jetstream.ConsumerConfig{Durable: name, AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: bench.Prefetch}
	if t.Routing == bench.Topic {
		config.FilterSubjects = t.Bindings(queue)
	}
	// JetStream drops requests during a stream's leadership transfer. Retrying the request is harmless.
	if err := retry(ctx, attemptLimit, func(ctx context.Context) error {
		_, err := c.js.CreateConsumer(ctx, stream, config)
		return err
	}); err != nil {
		return fmt.Errorf("create consumer %s: %w", name, err)
	}
	return c.takeLeadership(ctx, "CONSUMER.LEADER.STEPDOWN."+stream+"."+name, func(ctx context.Context) (*jetstream.ClusterInfo, error) {
		return c.consumerGroup(ctx, stream, name)
	})
}

// takeLeadership moves the leadership of a Raft group to the client's node, because JetStream picks the first leader at random.
func (c *natsClient) takeLeadership(ctx context.Context, stepDown string, group func(context.Context) (*jetstream.ClusterInfo, error)) error {
	return retry(ctx, attemptLimit/4, func(ctx context.Context) error {
		info, err := group(ctx)
		if err != nil || (info != nil && info.Leader == c.node) {
			return err
		}
		reply, err := c.conn.RequestWithContext(ctx, "$JS.API."+stepDown, fmt.Appendf(nil, `{"placement":{"preferred":%q}}`, c.node))
		if err != nil {
			return fmt.Errorf("%s: %w", stepDown, err)
		}
		return fmt.Errorf("%s is not the leader after %s, which returned %s", c.node, stepDown, reply.Data)
	})
}

func (c *natsClient) streamGroup(ctx context.Context, name string) (*jetstream.ClusterInfo, error) {
	stream, err := c.js.Stream(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("look up stream %s: %w", name, err)
	}
	return stream.CachedInfo().Cluster, nil
}

func (c *natsClient) consumerGroup(ctx context.Context, stream, name string) (*jetstream.ClusterInfo, error) {
	consumer, err := c.js.Consumer(ctx, stream, name)
	if err != nil {
		return nil, fmt.Errorf("look up consumer %s: %w", name, err)
	}
	return consumer.CachedInfo().Cluster, nil
}

func (c *natsClient) Delete(ctx context.Context, t bench.Topology, queue int) error {
	if stream, owner := streamOf(t, queue); queue == owner {
		if err := c.js.DeleteStream(ctx, stream); err != nil {
			return fmt.Errorf("delete stream %s: %w", stream, err)
		}
	}
	return nil
}

func (c *natsClient) Consume(ctx context.Context, t bench.Topology, queue int, delivered func(error)) error {
	name := t.Queue(queue)
	if t.Transient {
		if _, err := c.conn.Subscribe(name, func(*nats.Msg) { delivered(nil) }); err != nil {
			return fmt.Errorf("subscribe to %s: %w", name, err)
		}
		return c.conn.Flush()
	}
	stream, _ := streamOf(t, queue)
	consumer, err := c.js.Consumer(ctx, stream, name)
	if err != nil {
		return fmt.Errorf("look up consumer %s: %w", name, err)
	}
	consuming, err := consumer.Consume(func(m jetstream.Msg) { delivered(m.Ack()) }, jetstream.PullMaxMessages(bench.Prefetch))
	if err != nil {
		return fmt.Errorf("consume from %s: %w", name, err)
	}
	c.consumers = append(c.consumers, consuming)
	return nil
}

func (c *natsClient) Publisher(t bench.Topology, window int, confirmed func(error)) (bench.PublishFunc, error) {
	if t.Transient {
		return c.conn.Publish, nil
	}
	js, err := jetstream.New(c.conn, jetstream.WithPublishAsyncMaxPending(window+1))
	if err != nil {
		return nil, fmt.Errorf("create a JetStream client: %w", err)
	}
	pending := make(chan jetstream.PubAckFuture, window)
	c.confirms.Go(func() { c.forwardConfirms(pending, confirmed) })
	return func(subject string, body []byte) error {
		future, err := js.PublishAsync(subject, body)
		if err == nil {
			pending <- future
		}
		return err
	}, nil
}

func (c *natsClient) forwardConfirms(pending <-chan jetstream.PubAckFuture, confirmed func(error)) {
	for {
		select {
		case future := <-pending:
			select {
			case <-future.Ok():
				confirmed(nil)
			case err := <-future.Err():
				confirmed(err)
			case <-c.closed:
				return
			}
		case <-c.closed:
			return
		}
	}
}

func (c *natsClient) Close() error {
	for _, consuming := range c.consumers {
		consuming.Stop()
	}
	close(c.closed)
	c.confirms.Wait()
	c.conn.Close()
	return nil
}
