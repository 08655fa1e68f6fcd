//go:build linux

package bench

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	jobSize = 256 // bytes

	limitedConsumers = 4
	unackedLimit     = limitedConsumers * Prefetch / 2

	fewFairKeys  = 100
	manyFairKeys = 100_000
	// fairBacklog is more than two messages for each key, so that no key runs empty.
	fairBacklog = manyFairKeys * 5 / 2
)

func uniqueJobs() *variant {
	v := &variant{
		queueArgs: amqp.Table{"x-message-deduplication": true, "x-deduplication-scope": "queued"},
		consumers: make([]amqp.Table, 1),
	}
	v.probe = func(ch *amqp.Channel, queue string) error {
		// The first measured message's acknowledgement is committed by now, whereas the last one's may not be.
		again := amqp.Publishing{MessageId: messageID(variantWarmUp)}
		got, err := firstDeliveries(ch, queue, 2, again, again, amqp.Publishing{MessageId: "second"}, amqp.Publishing{MessageId: "third"})
		if err == nil && (!got[again.MessageId] || !got["second"]) {
			return fmt.Errorf("unique jobs are not in effect: after an acknowledged ID was published twice, the first deliveries were %v", got)
		}
		return err
	}
	return v
}

func maxUnacked() *variant {
	return &variant{
		queueArgs: amqp.Table{"x-max-unacked": unackedLimit},
		consumers: make([]amqp.Table, limitedConsumers),
		backlog:   5 * unackedLimit, // without a backlog, consumers that keep up would never reach the limit
		probe: func(ch *amqp.Channel, queue string) error {
			if _, err := heldTenants(ch, queue, unackedLimit); err != nil {
				return err
			}
			_, found, err := ch.Get(queue, false)
			if found {
				return errors.New("max-unacked is not in effect: basic.get returned a message at the limit")
			}
			return err
		},
	}
}

func fairQueue(keys int) func() *variant {
	return func() *variant {
		var order []int
		return &variant{
			queueArgs: amqp.Table{"x-fair-key": "header:tenant"},
			consumers: make([]amqp.Table, 1),
			backlog:   fairBacklog,
			warmUp:    manyFairKeys, // each key's first message is delivered in publish order, which is cheaper
			// Use each key once, and then again in a new order. In a fixed order, a fair queue would deliver like a plain one. With
			// independent random keys, many keys would run empty.
			headers: func(n int) amqp.Table {
				if n%keys == 0 {
					order = rand.Perm(keys)
				}
				return amqp.Table{"tenant": strconv.Itoa(order[n%keys])}
			},
			probe: func(ch *amqp.Channel, queue string) error {
				tenants, err := heldTenants(ch, queue, keys)
				if err == nil && tenants != keys {
					return fmt.Errorf("fairness is not in effect, or some keys ran empty: the first %d deliveries had %d keys", keys, tenants)
				}
				return err
			},
		}
	}
}

// heldTenants receives n messages without acknowledging them, and returns the number of distinct tenants among them.
func heldTenants(ch *amqp.Channel, queue string, n int) (int, error) {
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		return 0, fmt.Errorf("consume from %s: %w", queue, err)
	}
	tenants := map[any]bool{}
	for i := range n {
		d, ok := <-deliveries
		if !ok {
			return 0, fmt.Errorf("a consumer of %s ended after %d of %d deliveries", queue, i, n)
		}
		tenants[d.Headers["tenant"]] = true
	}
	return len(tenants), nil
}
