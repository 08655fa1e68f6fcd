package dualread

import (
	"context"
	"errors"
)

// previewAround chooses a protocol for each message of a batch, after the source failed to convert one of the messages to AMQP 1.0.
func (p *planner) previewAround(ctx context.Context) error {
	ready, err := p.q.cfg.countReady(ctx)
	if err != nil {
		return err
	}
	size := min(max(ready, 1), p.batch)
	if p.plan, err = p.preview091(ctx, size, true); errors.Is(err, errSessionFailed) {
		return p.previewSingly(ctx, size)
	} else if err != nil || !p.q.cfg.Rotates {
		return err
	}
	// This queue puts a requeued message behind previously requeued messages, so reading and requeuing only part of the batch would reorder
	// it. Read and requeue the entire batch again, each message over a protocol that can deliver it.
	var decided []entry
	for err == nil && len(p.plan) > 0 {
		preview, n := p.preview, p.runLength()
		if p.plan[0].via == amqp091 {
			preview = p.preview091
		}
		var run []entry
		run, err = preview(ctx, n, len(decided) == 0)
		decided, p.plan = append(decided, run...), p.plan[n:]
	}
	p.plan = decided
	return err
}

// preview091 reads messages ahead over AMQP 0-9-1 and returns their plan entries. It finds the messages that AMQP 1.0 cannot deliver.
func (p *planner) preview091(ctx context.Context, n int, first bool) (plan []entry, err error) {
	attach := func(int) (consumer, error) {
		source, err := p.q.cfg.dial091(ctx, nil, n)
		return &consumer091{source, n, p.q.cfg.Counted}, mark091(err)
	}
	err = p.q.visit(ctx, attach, func(d *delivery) (bool, error) {
		if first && len(plan) == 0 && d.only091 {
			return true, nil
		}
		e := entry{fingerprint: d.fingerprint}
		if d.only091 {
			e.via = amqp091
		}
		plan = append(plan, e)
		return false, nil
	})
	return plan, err
}

// previewSingly plans n messages that cannot be read as one batch over either protocol. It reads them one at a time
// over AMQP 1.0, so that a failure identifies the message that needs AMQP 0-9-1.
func (p *planner) previewSingly(ctx context.Context, n int) error {
	for p.plan = nil; n > 0; n-- {
		err := p.q.visit(ctx, p.attach10(ctx, func() int { return min(n, 1) }), func(d *delivery) (bool, error) {
			n--
			p.plan = append(p.plan, entryFor(d))
			return false, nil
		})
		if !errors.Is(err, errSessionFailed) {
			return err
		}
		p.plan = append(p.plan, entry{via: amqp091})
		if !p.q.cfg.Rotates {
			break // this queue requeues the unconvertible message at the front, so AMQP 1.0 cannot read past it
		}
	}
	return nil
}
