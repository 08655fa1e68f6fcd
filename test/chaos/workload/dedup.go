package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

const (
	dedupExchange = "dedup"
	// resendAfter is the confirm timeout. When it expires, the publisher tries another node.
	resendAfter = time.Second
	// resendHistory is the number of recent messages that a publisher may resend.
	resendHistory = 30
	// The deduplication window is longer than any fault, but short enough that IDs expire in a long campaign.
	dedupTTL  = 10 * time.Minute
	dedupSize = 10_000
)

// deduplication returns a workload that resends messages to a deduplicating queue and a deduplicating exchange. The exchange routes to two
// plain queues.
func (c *Clients) deduplication() feature {
	if c.Volume.Messages > 0 {
		return c.deduplicationVolume()
	}
	window := func() amqp.Table {
		return amqp.Table{"x-cache-ttl": dedupTTL.Milliseconds(), "x-cache-size": dedupSize}
	}
	args := window()
	args[queueType], args["x-message-deduplication"] = "quorum", true
	bound := []string{"dedup-bound-2", "dedup-bound-3"}
	resenders := []*resender{
		{Clients: c, name: "dedup-queue", key: "dedup", destinations: []string{"dedup"}},
		{Clients: c, name: "dedup-exchange", exchange: dedupExchange, destinations: bound},
	}
	return feature{
		queues: []queue{
			{name: "dedup", home: 1, args: args, readers: on(history.Rules{Ordered: true}, 2)},
			{name: bound[0], home: 2, readers: on(history.Rules{}, 3)},
			{name: bound[1], home: 3, readers: on(history.Rules{}, 1)},
		},
		setUp: func(ctx context.Context) error {
			for _, r := range resenders {
				c.rec.Record(history.Event{Type: history.Publisher, Client: r.name})
			}
			return c.declareExchange(ctx, dedupExchange, "x-message-deduplication", window(), bound...)
		},
		clients: []func(context.Context){resenders[0].run, resenders[1].run},
	}
}

// deduplicationVolume fills a deduplicating queue whose window holds all IDs, so that even the oldest message may be resent.
func (c *Clients) deduplicationVolume() feature {
	args := amqp.Table{"x-message-deduplication": true, "x-cache-size": c.Volume.Messages, "x-cache-ttl": time.Hour.Milliseconds()}
	f := feature{queues: []queue{{name: "dedup", home: 1, args: args, readers: on(history.Rules{Ordered: true, Deferred: true}, 1)}}}
	for i := range c.Volume.Clients {
		name := fmt.Sprint("dedup-", i)
		r := &resender{Clients: c, name: name, key: "dedup", destinations: []string{"dedup"}, share: (c.Volume.Messages + i) / c.Volume.Clients}
		f.clients = append(f.clients, r.run)
	}
	return f
}

// declareExchange declares a durable exchange, and binds queues to it with an empty key.
func (c *Clients) declareExchange(ctx context.Context, name, kind string, args amqp.Table, queues ...string) error {
	return c.request(ctx, 1, func(ch *amqp.Channel) error {
		if err := ch.ExchangeDeclare(name, kind, true, false, false, false, args); err != nil {
			return fmt.Errorf("declare the exchange %s: %w", name, err)
		}
		for _, q := range queues {
			if err := ch.QueueBind(q, "", name, false, nil); err != nil {
				return fmt.Errorf("bind %s to %s: %w", q, name, err)
			}
		}
		return nil
	})
}

// resender retries each message on successive nodes until it gets a confirm. It keeps the earlier connections open, so an attempt that has
// timed out can still reach the broker as a duplicate.
type resender struct {
	*Clients
	name, exchange, key string
	destinations        []string
	share               int // its number of messages in a Volume, or 0

	connections []*publisher // indexed by node number minus 1
	attempts    int64
}

func (r *resender) run(ctx context.Context) {
	for node := 1; node <= len(r.hosts); node++ {
		r.connections = append(r.connections, &publisher{Clients: r.Clients, node: node})
	}
	rng := rand.New(rand.NewPCG(r.seed, uint64(len(r.name))))
	period, reach := slowPeriod, resendHistory
	if r.share > 0 {
		rng, period, reach = r.random(r.name), r.Volume.perMessage(), r.share
	}
	for seq, node := 1, 1; (r.share == 0 || seq <= r.share) && r.pace(ctx, period); seq++ {
		r.rec.Record(history.Event{Type: history.Publish, Client: r.name, Seq: seq, Node: node, Queues: r.destinations})
		if rng.IntN(4) == 0 { // sometimes send through a second node too, so that two copies race
			r.send(ctx, r.after(node, 1), seq)
		}
		for !awaitConfirm(ctx, r.send(ctx, node, seq)) {
			if node = r.after(node, 1); !sleep(ctx, retryDelay) {
				return
			}
		}
		r.rec.Record(history.Event{Type: history.Confirm, Client: r.name, Seq: seq})
		if node = r.after(node, rng.IntN(2)); rng.IntN(3) == 0 {
			r.send(ctx, node, seq-rng.IntN(min(seq, reach)))
		}
	}
}

// send makes one attempt. It returns nil if the message could not be sent.
func (r *resender) send(ctx context.Context, node, seq int) *amqp.DeferredConfirmation {
	p := r.connections[node-1]
	if p.connect(ctx) != nil {
		return nil
	}
	r.attempts++
	m := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body(r.name, seq), Headers: amqp.Table{attemptHeader: r.attempts}}
	if id := fmt.Sprint(r.name, "-", seq); seq%2 == 0 {
		m.MessageId = id
	} else {
		m.Headers["x-deduplication-header"] = id
	}
	confirmation, err := p.session.PublishWithDeferredConfirm(r.exchange, r.key, false, false, m)
	if err != nil {
		return nil
	}
	return confirmation
}

func awaitConfirm(ctx context.Context, confirmation *amqp.DeferredConfirmation) bool {
	if confirmation == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, resendAfter)
	defer cancel()
	confirmed, err := confirmation.WaitContext(ctx)
	return confirmed && err == nil
}
