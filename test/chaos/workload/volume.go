package workload

import (
	"context"
	"fmt"
	"time"
)

// Volume gives the "dedup", "groups" and "transactions" workloads many messages and many clients. With the zero value, a few clients
// process messages at a low, steady rate.
type Volume struct {
	Messages, Clients int
	Duration          time.Duration // period over which the clients spread their work
}

// perMessage returns the average time that a client spends on one message of the backlog.
func (v Volume) perMessage() time.Duration {
	return v.Duration * time.Duration(v.Clients) / time.Duration(max(1, v.Messages))
}

// fill publishes the backlog of a queue. Every message must be confirmed.
func (c *Clients) fill(ctx context.Context, q queue) error {
	p := &publisher{Clients: c, name: q.name, node: q.publisher, customize: q.customize}
	if err := p.connect(ctx); err != nil {
		return err
	}
	defer p.session.drop()
	var receipts []*receipt
	for range q.backlog {
		receipts = append(receipts, p.publish("", q.name, q.destinations()...))
	}
	for _, r := range receipts {
		if !r.wait() {
			return fmt.Errorf("message %d for %s was not confirmed", r.seq, q.name)
		}
	}
	return nil
}
