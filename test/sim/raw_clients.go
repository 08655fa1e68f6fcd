package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	fanout = "amq.fanout" // bound to the first three of rawQueues
	// Every message in expiringQueue is dead-lettered to deadLetterQueue, because of its TTL, the length limit or a rejection.
	expiringQueue   = "expiring"
	deadLetterQueue = "dead-letters"
)

var rawQueues = []string{"q0", "q1", "q2", "q3"}

// rawClients are frame-level clients. They connect to random nodes and add events to a campaign's history. They can detect violations that
// a client library would hide, such as duplicate confirms. Their checks can also use the simulator's state.
type rawClients struct {
	*campaign
	load        context.Context // ends when the drain begins
	stopLoad    context.CancelFunc
	connections atomic.Int64
	holders     holders
}

// route is a publish address and the expected destination queues.
type route struct {
	exchange, key string
	queues        []string
}

// startRawClients declares the queues and starts their clients, which run until ctx ends.
func (k *campaign) startRawClients(ctx context.Context, rng *rand.Rand) {
	r := &rawClients{campaign: k, holders: holders{c: k.c, copies: map[copyID]holder{}}}
	r.load, r.stopLoad = context.WithCancel(ctx)
	k.raw = r
	start := func(session func(context.Context, *rand.Rand)) {
		own := rand.New(rand.NewPCG(rng.Uint64(), rng.Uint64()))
		k.running.Go(func() {
			for wait.Sleep(ctx, 100*time.Millisecond) == nil {
				session(ctx, own)
			}
		})
	}
	routes := []route{{fanout, "", rawQueues[:3]}}
	for i, q := range rawQueues {
		r.declare(i%3, q, history.Rules{Ordered: true}, nil)
		routes = append(routes, route{"", q, []string{q}}, route{"", q, []string{q}})
	}
	r.declare(0, deadLetterQueue, history.Rules{DeadLetters: true}, nil)
	r.declare(0, expiringQueue, history.Rules{}, wire.Table{
		"x-message-ttl": int32(1500), "x-max-length": int32(12), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": deadLetterQueue,
	})
	for i := range 3 {
		start(r.publisher(fmt.Sprint("p", i), routes, 1+rng.IntN(30), 60*time.Millisecond))
	}
	start(r.publisher(expiringQueue, []route{{"", expiringQueue, []string{deadLetterQueue}}}, 1000, 160*time.Millisecond))
	for _, q := range slices.Concat(rawQueues, []string{expiringQueue, deadLetterQueue}) {
		start(r.consumer(q, false))
	}
	for _, q := range rawQueues[:2] {
		start(r.consumer(q, rng.IntN(3) == 0))
	}
}

func (r *rawClients) declare(leader int, queue string, rules history.Rules, args wire.Table) {
	s := r.c.Connect("setup", r.c.Machines[leader])
	defer s.Abort()
	s.Must(&wire.QueueDeclare{Queue: queue, Durable: true, Arguments: args})
	if slices.Contains(rawQueues[:3], queue) {
		s.Must(&wire.QueueBind{Queue: queue, Exchange: fanout})
	}
	r.rec.Record(history.Event{Type: history.Declare, Queue: queue, Rules: &rules})
}

// connect runs the callback on a new connection. Faults can cause CONNECTION_FORCED or INTERNAL_ERROR. Any other AMQP exception is a
// violation.
func (r *rawClients) connect(ctx context.Context, node int, ev events, use func(*Client)) {
	cl, err := r.c.Dial("raw", r.c.Machines[node-1], ev)
	if err != nil {
		return
	}
	defer context.AfterFunc(ctx, cl.Abort)()
	use(cl)
	cl.Abort()
	if code := codeOf(cl.err); code != 0 && code != wire.ConnectionForced && code != wire.InternalError {
		r.c.failure("unexpected exception: %v", cl.err)
	}
}

// rawBody returns a message body filled with copies of the message's name. One body in 50 is large.
func rawBody(client string, seq int) string {
	name, padding := fmt.Sprint(client, " ", seq, " "), seq*37%200
	if seq%50 == 0 {
		padding = 20_000
	}
	return strings.Repeat(name, 1+padding/len(name))
}

func parseRawBody(queue, body string) (id copyID, intact bool) {
	id.queue = queue
	_, err := fmt.Sscan(body, &id.client, &id.seq)
	return id, err == nil && body == rawBody(id.client, id.seq)
}

// publisher returns a function that publishes in bursts on one connection. window limits the number of unconfirmed messages.
func (r *rawClients) publisher(name string, routes []route, window int, longestPause time.Duration) func(context.Context, *rand.Rand) {
	seq := 0
	return func(ctx context.Context, rng *rand.Rand) {
		node, id := 1+rng.IntN(len(r.c.Machines)), int(r.connections.Add(1))
		pending := &confirms{campaign: r.campaign, client: name, machine: r.c.Machines[node-1], base: seq, sent: map[int]time.Time{}}
		defer pending.abandon()
		r.connect(ctx, node, events{confirmed: pending.confirm}, func(cl *Client) {
			_, err := cl.Call(&wire.ConfirmSelect{})
			for err == nil && !cl.endedBy(time.Now()) {
				if r.load.Err() != nil || !pending.add(seq+1, window) {
					time.Sleep(longestPause / 2)
					continue
				}
				seq++
				to := routes[rng.IntN(len(routes))]
				r.rec.Record(history.Event{Type: history.Publish, Client: name, Seq: seq, Node: node, Subscription: id, Queues: to.queues})
				err = cl.Publish(to.exchange, to.key, rawBody(name, seq))
				if rng.IntN(4) > 0 {
					time.Sleep(upTo(rng, longestPause))
				}
			}
		})
	}
}

type arrival struct {
	copyID
	tag uint64
}

// consumer returns a function that consumes on one connection. If polls is set, it uses basic.get.
func (r *rawClients) consumer(queue string, polls bool) func(context.Context, *rand.Rand) {
	return func(ctx context.Context, rng *rand.Rand) {
		node, subscription := 1+rng.IntN(len(r.c.Machines)), int(r.connections.Add(1))
		inbox := make(chan arrival, 1000) // much larger than the prefetch count, because each resubscription allows that many further deliveries
		deliver := func(cl *Client, d *wire.BasicDeliver, body string) {
			id, intact := parseRawBody(queue, body)
			if !intact {
				r.c.failure("%s delivered a corrupt body: %.60q", queue, body)
			}
			if queue != expiringQueue {
				r.rec.Record(history.Event{
					Type: history.Deliver, Queue: queue, Client: id.client, Seq: id.seq, Node: node, Subscription: subscription, Redelivered: d.Redelivered,
				})
			}
			if slices.Contains(rawQueues, queue) {
				r.holders.deliver(id, cl)
			}
			inbox <- arrival{id, d.DeliveryTag}
		}
		canceled := func() { r.c.failure("the broker canceled a consumer of %s", queue) }
		r.connect(ctx, node, events{deliver: deliver, cancelled: canceled}, func(cl *Client) {
			if polls {
				r.poll(cl, queue, inbox, rng)
			} else {
				r.consume(cl, queue, inbox, rng)
			}
		})
	}
}

func (r *rawClients) poll(cl *Client, queue string, inbox <-chan arrival, rng *rand.Rand) {
	for cl.CallAll(&wire.BasicGet{Queue: queue}) == nil {
		select {
		case a := <-inbox:
			r.settle(cl, a, rng)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (r *rawClients) consume(cl *Client, queue string, inbox <-chan arrival, rng *rand.Rand) {
	subscribe, prefetch := &wire.BasicConsume{Queue: queue, ConsumerTag: "c"}, 1+rng.IntN(20)
	if queue == expiringQueue && r.load.Err() == nil { // disconnect occasionally, to requeue the unacknowledged messages
		prefetch = 5
		defer context.AfterFunc(r.load, cl.Abort)()
		defer time.AfterFunc(upTo(rng, 4*time.Second), cl.Abort).Stop()
	}
	err := cl.CallAll(&wire.BasicQos{PrefetchCount: uint16(prefetch)}, subscribe)
	for err == nil {
		select {
		case <-cl.ended:
			return
		case a := <-inbox:
			time.Sleep(upTo(rng, 5*time.Millisecond))
			if rng.IntN(1000) < 3 {
				err = cl.CallAll(&wire.BasicCancel{ConsumerTag: "c"}, subscribe)
			}
			r.settle(cl, a, rng)
		}
	}
}

// settle usually acknowledges a delivery, but may requeue it or drop the connection. A message from expiringQueue is instead rejected,
// requeued or left unacknowledged.
func (r *rawClients) settle(cl *Client, a arrival, rng *rand.Rand) {
	var m wire.Method = &wire.BasicAck{DeliveryTag: a.tag}
	switch chance, expiring := rng.IntN(1000), a.queue == expiringQueue; {
	case chance < 3:
		cl.Abort()
		return
	case chance < 20:
		m = &wire.BasicNack{DeliveryTag: a.tag, Requeue: true}
	case expiring && chance >= 900 && r.load.Err() == nil:
		return
	case expiring || chance < 40:
		m = &wire.BasicReject{DeliveryTag: a.tag, Requeue: chance < 400}
	}
	_, ack := m.(*wire.BasicAck)
	r.holders.release(a.copyID, cl, ack)
	_ = cl.Send(m) // on error, the caller sees the connection close
}
