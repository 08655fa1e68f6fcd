package workload

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

// Progress is the workload that measures how long each node's clients wait. See AwaitProgress.
const Progress = "progress"

const (
	progressPeriod = time.Second
	// The mean times between the small and the large messages of a node, and between the new queues of the cluster. They keep the load
	// nearly independent of the cluster's size. Between two large messages, a link carries only small packets.
	smallPeriod, largePeriod, definitionPeriod = 500 * time.Millisecond, 2 * time.Second, 2 * time.Second
	// observation is long enough for a link or a leader to return to a faulty node, which first happens after 10 s.
	observation = 25 * time.Second

	// everyNodeQueue has a consumer on each node. Its name is also a routing key for it and for a transient queue on each node.
	everyNodeQueue = "progress-shared"
)

// LastingFault describes a fault that stays until its check has ended.
type LastingFault struct {
	Name string
	// Victims are the nodes whose clients may stall. They must be a minority.
	Victims []int
	// Limit, if set, replaces history.ProgressLimit.
	Limit time.Duration
	// Observe, if set, is how long the fault stays at least. The default is the limit and 25 s.
	Observe time.Duration
}

// AwaitProgress checks that the clients of all nodes but the victims are served during a fault. Call it as soon as the fault is in effect,
// and end the fault only after it returns. It records the check in the history, and returns false if a client has stalled or ctx has ended.
func (c *Clients) AwaitProgress(ctx context.Context, f LastingFault) (served bool) {
	check := history.Event{Type: history.ProgressCheck, Name: f.Name, Since: c.rec.Now(), Limit: cmp.Or(f.Limit, history.ProgressLimit), Count: len(c.hosts)}
	check.Due = check.Since + cmp.Or(f.Observe, check.Limit+observation)
	for node := 1; node <= len(c.hosts); node++ {
		if !slices.Contains(f.Victims, node) {
			check.Nodes = append(check.Nodes, node)
		}
	}
	deadline := check.Due + c.limit(check.Limit+history.DependentLimit)
	for pause := check.Due - check.Since; sleep(ctx, pause); pause = progressPeriod / 2 {
		if finished, late := c.rec.Progress(check); finished || late || c.rec.Now() > deadline {
			c.rec.Record(check)
			return finished && !late
		}
	}
	return false
}

// progress returns the workload. Each node has clients of a queue on every node, so that every path carries messages in both directions.
func (c *Clients) progress() (f feature) {
	rng := rand.New(rand.NewPCG(c.seed, 0))
	add := func(name string, node int, period time.Duration, round func(*progressClient, context.Context)) {
		p, phase := &progressClient{publisher: &publisher{Clients: c, name: name, node: node}}, time.Duration(rng.Int64N(int64(period)))
		f.clients = append(f.clients, func(ctx context.Context) {
			defer p.waiters.Wait()
			for pause := phase; c.pace(ctx, pause); pause = period {
				round(p, ctx)
			}
		})
	}
	var all []int
	size := time.Duration(len(c.hosts))
	for node := 1; node <= len(c.hosts); node++ {
		all = append(all, node)
		for home := 1; home <= len(c.hosts); home++ {
			name := fmt.Sprintf("progress-%d-via-%d", home, node)
			f.queues = append(f.queues, queue{name: name, home: home, readers: on(history.Rules{Ordered: true}, node)})
			c.rec.Record(history.Event{Type: history.Publisher, Client: name, Node: node})
			send := func(p *progressClient, ctx context.Context) {
				p.awaitDelivery(ctx, history.StepDelivery, name, p.confirm(ctx, "", name))
			}
			add(name, node, size*smallPeriod, send)
			add(name+largeSuffix, node, size*largePeriod, send)
		}
		add(fmt.Sprint("progress-definitions-", node), node, size*definitionPeriod, (*progressClient).useNewQueue)
		add(fmt.Sprint("progress-transient-", node), node, size*progressPeriod, (*progressClient).publishToEveryNode)
		add(fmt.Sprint("progress-owner-", node), node, retryDelay, (*progressClient).ownTransientQueue)
		add(fmt.Sprint("progress-readiness-", node), node, progressPeriod, (*progressClient).probeReadiness)
	}
	f.queues = append(f.queues, queue{name: everyNodeQueue, home: 1 + rng.IntN(len(all)), readers: on(history.Rules{}, all...)})
	f.setUp = func(ctx context.Context) error {
		return c.request(ctx, 1, func(ch *amqp.Channel) error {
			return ch.QueueBind(everyNodeQueue, everyNodeQueue, topicExchange, false, nil)
		})
	}
	return f
}

// progressClient stays on one node, takes one step at a time, and records how long each step takes.
type progressClient struct {
	*publisher
	newQueues int
}

// step calls try() until it succeeds or ctx ends.
func (p *progressClient) step(ctx context.Context, step history.Step, try func() bool) {
	e := history.Event{Type: history.Waiting, Client: p.name, Node: p.node, Step: step}
	p.rec.Record(e)
	for ok := ctx.Err() == nil; ok; ok = sleep(ctx, retryDelay) {
		if try() {
			e.Type = history.Served
			p.rec.Record(e)
			return
		}
	}
}

// confirm publishes to a queue until a message is confirmed, and returns its sequence number. The routing key is the queue's name.
func (p *progressClient) confirm(ctx context.Context, exchange, queue string) (seq int) {
	p.step(ctx, history.StepConfirm, func() bool {
		if p.connect(ctx) != nil {
			return false
		}
		r := p.publish(exchange, queue, queue)
		seq = r.seq
		return r.wait()
	})
	return seq
}

func (p *progressClient) awaitDelivery(ctx context.Context, step history.Step, queue string, seq int) {
	p.step(ctx, step, func() bool { return p.rec.Delivered(p.name, seq, queue) })
}

// useNewQueue declares, binds, uses and deletes a queue, on new connections.
func (p *progressClient) useNewQueue(ctx context.Context) {
	p.newQueues++
	name := fmt.Sprintf("%s-%d", p.name, p.newQueues)
	change := func(methods func(*amqp.Channel) error) {
		p.step(ctx, history.StepDefinition, func() bool { return p.request(ctx, p.node, methods) == nil })
	}
	change(func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(name, true, false, false, false, nil)
		return err
	})
	change(func(ch *amqp.Channel) error { return ch.QueueBind(name, name, topicExchange, false, nil) })
	seq := p.confirm(ctx, topicExchange, name)
	p.step(ctx, history.StepDelivery, func() bool { return p.receiveThrough(ctx, p.node, name, seq) })
	change(func(ch *amqp.Channel) error {
		_, err := ch.QueueDelete(name, false, false, false)
		return err
	})
}

// publishToEveryNode sends a message that depends on the faulty node. A nack is a response, but a closed connection is not.
func (p *progressClient) publishToEveryNode(ctx context.Context) {
	var r *receipt
	p.step(ctx, history.StepTransient, func() bool {
		if p.connect(ctx) != nil {
			return false
		}
		r = p.publish(topicExchange, everyNodeQueue, everyNodeQueue)
		return r.wait() || p.isOpen()
	})
	if r != nil && r.wait() {
		p.awaitDelivery(ctx, history.StepShared, everyNodeQueue, r.seq)
	}
}

// ownTransientQueue keeps an exclusive queue for publishToEveryNode, until the node loses it.
func (p *progressClient) ownTransientQueue(ctx context.Context) {
	s, err := p.dial(ctx, p.node)
	if err != nil {
		return
	}
	defer s.drop()
	var deliveries <-chan amqp.Delivery
	err = s.do(func(ch *amqp.Channel) error {
		q, err := ch.QueueDeclare("", false, false, true, false, nil)
		if err == nil {
			err = ch.QueueBind(q.Name, everyNodeQueue, topicExchange, false, nil)
		}
		if err == nil {
			deliveries, err = ch.Consume(q.Name, consumerTag, true, false, false, false, nil)
		}
		return err
	})
	if err != nil {
		return
	}
	p.rec.Record(history.Event{Type: history.TransientBound, Node: p.node})
	for range deliveries {
	}
}

func (p *progressClient) probeReadiness(ctx context.Context) {
	p.recordCall(ctx, history.Event{Type: history.Readiness, Node: p.node, Since: p.rec.Now()}, http.MethodGet, "/healthz/ready", "")
}
