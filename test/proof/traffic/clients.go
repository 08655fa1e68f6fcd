package traffic

import (
	"context"
	"errors"
	"sync"
)

// Clients is a publisher and a consumer of one queue. Both run until they are stopped.
type Clients struct {
	*Ledger
	stopPublishing, stopConsuming context.CancelFunc
	publishing, consuming         sync.WaitGroup
}

// Work starts clients that send 200 small messages per second through one address.
func Work(ctx context.Context, addr, queue string) *Clients {
	c := &Clients{Ledger: NewLedger()}
	publisher := NewPublisher(Publisher{Ledger: c.Ledger, Addrs: []string{addr}, Queue: queue, Rate: 200, Window: 100, Size: 128})
	consumer := NewConsumer(Consumer{Ledger: c.Ledger, Addrs: []string{addr}, Queue: queue, Prefetch: 20})
	publishing, stopPublishing := context.WithCancel(ctx)
	consuming, stopConsuming := context.WithCancel(ctx)
	c.stopPublishing, c.stopConsuming = stopPublishing, stopConsuming
	c.publishing.Go(func() { _ = publisher.Run(publishing) }) // both clients return only when their context ends
	c.consuming.Go(func() { _ = consumer.Run(consuming) })
	return c
}

// Drain stops the publisher, waits for all confirmed messages to be delivered, and returns any violations.
func (c *Clients) Drain(ctx context.Context) error {
	c.stopPublishing()
	c.publishing.Wait()
	return errors.Join(c.AllDelivered(ctx), c.Settled())
}

// Stop stops both clients.
func (c *Clients) Stop() {
	c.stopPublishing()
	c.stopConsuming()
	c.publishing.Wait()
	c.consuming.Wait()
}
