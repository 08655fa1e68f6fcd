package amqp091_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
)

// The client randomly changes its prefetch, pauses, cancels and requeues. Every message must arrive, and first deliveries must be in order.
// Only requeued messages may be redelivered (compatibility rows C5, H19, Q3).
func TestC5DeliveriesStayOrderedUnderRandomClientActions(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
				r := &randomClient{t: t, b: b, c: c, rng: rand.New(rand.NewPCG(seed, 1)), next: make(map[string]int), requeued: make(map[string][]int)}
				r.run()
			})
		})
	}
}

// taken is an unacknowledged delivery.
type taken struct {
	tag         uint64
	queue       string
	n           int
	redelivered bool
}

type randomClient struct {
	t   *testing.T
	b   *coretest.Broker
	c   *amqptest.Client
	rng *rand.Rand

	open     []taken
	next     map[string]int   // next expected first delivery, by queue
	requeued map[string][]int // requeued by the client and not yet redelivered
	limit    int
	paused   bool
	done     int

	mu   sync.Mutex
	come []taken
}

var randomQueues = []string{"a", "b", "c"}

const randomMessages = 200 // per queue

func (r *randomClient) run() {
	for _, name := range randomQueues {
		r.c.Declare(1, &wire.QueueDeclare{Queue: name})
		fill(r.c, 1, name, 0, randomMessages)
	}
	go r.read()
	r.c.Send(1, &wire.BasicQos{PrefetchCount: uint16(r.rng.IntN(6))})
	r.share()
	for _, name := range randomQueues {
		r.c.Send(1, &wire.BasicConsume{Queue: name, ConsumerTag: name})
	}
	for r.done < randomMessages*len(randomQueues) {
		synctest.Wait()
		r.take()
		switch {
		case len(r.open) > 0:
			r.act()
		case r.paused:
			r.pause()
		default:
			r.t.Fatalf("stuck after %d messages, limit %d", r.done, r.limit)
		}
	}
	synctest.Wait()
	for _, name := range randomQueues {
		if held := r.b.Held("/", name); held != 0 {
			r.t.Errorf("%d of %s held", held, name)
		}
	}
}

// read gathers deliveries until the connection ends.
func (r *randomClient) read() {
	var d *wire.BasicDeliver
	for {
		f, err := r.c.Frame()
		if err != nil {
			return
		}
		switch f.Type {
		case wire.FrameMethod:
			m, err := wire.ParseMethod(f.Payload)
			if err != nil {
				return
			}
			d, _ = m.(*wire.BasicDeliver)
		case wire.FrameBody:
			n, _ := strconv.Atoi(string(f.Payload))
			r.mu.Lock()
			r.come = append(r.come, taken{d.DeliveryTag, d.ConsumerTag, n, d.Redelivered})
			r.mu.Unlock()
		}
	}
}

// take checks the deliveries received so far.
func (r *randomClient) take() {
	r.mu.Lock()
	come := r.come
	r.come = nil
	r.mu.Unlock()
	for _, d := range come {
		i := slices.Index(r.requeued[d.queue], d.n)
		switch {
		case !d.redelivered && d.n != r.next[d.queue]:
			r.t.Fatalf("%s: first delivery of %d, want %d", d.queue, d.n, r.next[d.queue])
		case !d.redelivered:
			r.next[d.queue]++
		case i < 0:
			r.t.Fatalf("%s: %d was redelivered without being requeued", d.queue, d.n)
		default:
			r.requeued[d.queue] = slices.Delete(r.requeued[d.queue], i, i+1)
		}
		r.open = append(r.open, d)
	}
	if len(come) > 0 && r.limit > 0 && len(r.open) > r.limit {
		r.t.Fatalf("%d outstanding, limit %d", len(r.open), r.limit)
	}
}

// act performs one random client action.
func (r *randomClient) act() {
	i := r.rng.IntN(len(r.open))
	d := r.open[i]
	switch op := r.rng.IntN(16); op {
	case 0:
		r.pause()
	case 1:
		r.share()
	case 2, 3:
		r.requeued[d.queue] = append(r.requeued[d.queue], d.n)
		r.c.Send(1, &wire.BasicNack{DeliveryTag: d.tag, Requeue: true})
		r.open = slices.Delete(r.open, i, i+1)
	case 4, 5:
		r.c.Send(1, &wire.BasicAck{DeliveryTag: d.tag, Multiple: true})
		r.done += i + 1
		r.open = r.open[i+1:]
	case 6:
		r.c.Send(1, &wire.BasicCancel{ConsumerTag: d.queue}, &wire.BasicConsume{Queue: d.queue, ConsumerTag: d.queue})
	default:
		r.c.Send(1, &wire.BasicAck{DeliveryTag: d.tag})
		r.open = slices.Delete(r.open, i, i+1)
		r.done++
	}
}

func (r *randomClient) pause() {
	r.paused = !r.paused
	r.c.Send(1, &wire.ChannelFlow{Active: !r.paused})
}

// share changes the global prefetch.
func (r *randomClient) share() {
	r.limit = r.rng.IntN(7)
	r.c.Send(1, &wire.BasicQos{PrefetchCount: uint16(r.limit), Global: true})
}
