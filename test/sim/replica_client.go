package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/test/chaos/promotion"
)

// countedPeriod is the pause between the messages of a countedQueue.
const countedPeriod = 700 * time.Millisecond

// countedQueue is a queue of ReplicaCampaign, with its client's history. Each queue has its own connection, because max-lag blocks
// whole connections. The client publishes one message at a time, and never repeats one.
type countedQueue struct {
	name     string
	count    int          // of replicas
	consumed bool         // the client takes one message for every two that it publishes
	change   func() error // an unfinished move or deletion; nil if there is none
	deleting bool
	stopped  atomic.Bool

	mu        sync.Mutex
	published int
	confirmed []string
	delivered []string
	fresh     []string // delivered without the redelivered flag
}

func (q *countedQueue) path() string { return "/api/queues/%2F/" + q.name }

func (q *countedQueue) runClient(primary func() *region, rng *rand.Rand) {
	for ; !q.stopped.Load(); time.Sleep(countedPeriod) {
		c := primary()
		if err := q.useConnection(c.Cluster, c.drawRunning(rng)); err != nil {
			c.logger.Info("-- a client reconnects", "queue", q.name, "error", err)
		}
	}
}

func (q *countedQueue) useConnection(c *Cluster, m *Machine) error {
	confirms := make(chan bool, 1)
	cl, err := c.Dial("clients", m, events{deliver: q.deliver, confirmed: func(_ uint64, _, ack bool) { confirms <- ack }})
	if err != nil {
		return err
	}
	defer cl.Abort()
	for err = cl.CallAll(&wire.ConfirmSelect{}); err == nil && !q.stopped.Load(); time.Sleep(countedPeriod) {
		if err = q.publish(cl, confirms); err == nil && q.consumed && q.published%2 == 0 {
			err = q.take(cl)
		}
	}
	return err
}

func (q *countedQueue) publish(cl *Client, confirms <-chan bool) error {
	q.published++
	id := strconv.Itoa(q.published)
	if err := cl.Publish("", q.name, id); err != nil {
		return err
	}
	select {
	case ack := <-confirms:
		if !ack {
			return errors.New("a message was nacked")
		}
	case <-cl.ended:
		return cl.err
	case <-time.After(callTimeout):
		return fmt.Errorf("no confirm within %v", callTimeout)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.confirmed = append(q.confirmed, id)
	return nil
}

func (q *countedQueue) take(cl *Client) error {
	response, err := cl.Call(&wire.BasicGet{Queue: q.name})
	if got, ok := response.(*wire.BasicGetOk); ok {
		return cl.Send(&wire.BasicAck{DeliveryTag: got.DeliveryTag})
	}
	return err
}

func (q *countedQueue) deliver(_ *Client, d *wire.BasicDeliver, id string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.delivered = append(q.delivered, id); !d.Redelivered {
		q.fresh = append(q.fresh, id)
	}
}

func (q *countedQueue) confirms() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.confirmed)
}

// check compares the queue's messages with the history of its client, which must have stopped.
func (q *countedQueue) check(messages []promotion.Stored) error {
	var stored []string
	for _, m := range messages {
		stored = append(stored, m.ID)
	}
	if len(q.confirmed) == 0 {
		return errors.New("no message was confirmed")
	}
	for _, id := range q.confirmed {
		if !slices.Contains(stored, id) && !slices.Contains(q.delivered, id) {
			return fmt.Errorf("the confirmed message %s is lost; delivered %v, stored %v", id, q.delivered, stored)
		}
	}
	for what, ids := range map[string][]string{"stored": stored, "delivered without a flag": q.fresh} {
		last := -1
		for _, id := range ids {
			if i := slices.Index(q.confirmed, id); i >= 0 && i <= last {
				return fmt.Errorf("the confirmed message %s is repeated or out of order among those %s: %v", id, what, ids)
			} else if i >= 0 {
				last = i
			}
		}
	}
	return nil
}
