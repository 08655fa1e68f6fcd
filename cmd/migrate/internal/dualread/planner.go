package dualread

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/forward"
)

const (
	pollInterval = 100 * time.Millisecond
	// maxPlanBytes limits the plan's memory when the planner reads more than one batch ahead. An entry counts as entryBytes + len(head).
	maxPlanBytes, entryBytes = 64 << 20, 64
	// maxFruitless limits how many times in a row the planner may read and requeue messages without forwarding any.
	maxFruitless = 5
)

type protocol uint8

const (
	undecided protocol = iota // the message was seen only over AMQP 0-9-1
	amqp091
	amqp10
	postponed // the message is requeued once more, so that the messages behind it can be read
)

// entry describes a message that the planner has inspected and requeued. It records the protocol over which to consume the message.
type entry struct {
	via         protocol
	fingerprint uint32
	requeues    int64  // requeue count before the preview
	head        []byte // the AMQP 1.0 sections before the body; set only if the publisher's protocol is uncertain
}

// entryFor returns the plan entry for a message that was read over AMQP 1.0.
func entryFor(d *delivery) entry {
	e := entry{via: amqp091, fingerprint: d.fingerprint, requeues: d.requeues}
	switch d.origin {
	case native:
		e.via = amqp10
	case doubtful:
		e.head = d.head
	}
	return e
}

// planner decides which messages to read over which protocol.
type planner struct {
	q     *Queue
	batch int
	plan  []entry // one entry for each message at the front of the queue
}

// run returns io.EOF after Cancel.
func (p *planner) run(ctx context.Context) error {
	for fruitless := 0; fruitless < maxFruitless; {
		before := p.q.forwarded
		var err error
		if p.plan, err = p.preview(ctx, 0, true); errors.Is(err, errSessionFailed) {
			err = p.previewAround(ctx)
		} else if p.q.cfg.Rotates && p.q.cfg.Resumed {
			p.plan = undoRotation(p.plan)
		}
		empty := len(p.plan) == 0 && p.q.forwarded == before
		p.q.idle.Store(empty)
		for err == nil && len(p.plan) > 0 {
			err = p.takeRun(ctx)
		}
		switch {
		case err != nil:
			return err
		case empty:
			time.Sleep(pollInterval)
		case p.q.forwarded == before:
			fruitless++
		default:
			fruitless = 0
		}
	}
	return errors.New("its messages keep changing between two reads; stop its clients and migrate again, or pass --no-amqp10")
}

// undoRotation rearranges the plan to restore the original message order after an interrupted pass. The source requeued that pass's
// in-flight messages behind the other requeued messages, although they should come first. A higher requeue count identifies them.
func undoRotation(plan []entry) []entry {
	postpone := func(n int) []entry { return slices.Repeat([]entry{{via: postponed}}, n) }
	for start := 1; start < len(plan); start++ {
		if plan[start].requeues <= plan[start-1].requeues {
			continue
		}
		end := start
		for end < len(plan) && plan[end].requeues > 0 {
			end++
		}
		return slices.Concat(postpone(start), plan[start:end], postpone(len(plan)-end), plan[:start], plan[end:])
	}
	return plan
}

// preview reads n messages (one batch if n is 0) over AMQP 1.0, requeues them and returns a plan entry for each. Set first if all earlier
// messages have been forwarded. Native AMQP 1.0 messages at the start of the batch are then forwarded instead of requeued.
func (p *planner) preview(ctx context.Context, n int, first bool) (plan []entry, err error) {
	seen, planBytes, redelivered := 0, 0, p.q.cfg.Rotates
	credit := func() int {
		switch {
		case n > 0:
			return n - seen
		case redelivered && (seen < p.batch || (len(plan) > 0 && planBytes < maxPlanBytes)):
			// Read all previously requeued messages, because requeuing only some of them would change their order. Read them one at a time,
			// because the source discards unsent deliveries if the session fails.
			return 1
		}
		return p.batch - seen
	}
	err = p.q.visit(ctx, p.attach10(ctx, credit), func(d *delivery) (bool, error) {
		seen, redelivered = seen+1, redelivered && d.requeues > 0
		if first && len(plan) == 0 && d.origin == native {
			return true, nil
		}
		e := entryFor(d)
		plan, planBytes = append(plan, e), planBytes+entryBytes+len(e.head)
		return false, nil
	})
	return plan, err
}

// runLength counts the leading messages of the plan that need the same protocol. The count is capped at one batch.
func (p *planner) runLength() (n int) {
	for n < min(len(p.plan), p.batch) && p.plan[n].via == p.plan[0].via {
		n++
	}
	return n
}

// takeRun forwards the next planned messages that need the same protocol. If the queue no longer matches the plan, it discards the plan.
func (p *planner) takeRun(ctx context.Context) error {
	n := p.runLength()
	if p.plan[0].via == postponed {
		_, err := p.preview(ctx, n, false)
		p.plan = p.plan[n:]
		return err
	}
	if p.plan[0].via == undecided {
		run, err := p.preview(ctx, n, true)
		if errors.Is(err, errSessionFailed) {
			return p.previewSingly(ctx, n)
		}
		p.plan = append(run, p.plan[n:]...)
		return err
	}
	seen, done, changed := 0, 0, false
	attach := p.attach091(ctx, n)
	if p.plan[0].via == amqp10 {
		attach = p.attach10(ctx, func() int { return n - seen })
	}
	err := p.q.visit(ctx, attach, func(d *delivery) (bool, error) {
		seen++
		skipped := slices.IndexFunc(p.plan[done:n], func(e entry) bool { return e.fingerprint == d.fingerprint || e.fingerprint == 0 })
		if changed = changed || skipped < 0 || (d.AMQP10 && d.origin != native); changed {
			return false, nil
		}
		done += skipped + 1 // also skip the planned messages before this one, which did not arrive because they have expired
		if head := p.plan[done-1].head; head != nil {
			return true, resolveDoubt(&d.Message, head, -1)
		}
		return true, nil
	})
	p.plan = p.plan[done:]
	if changed || done == 0 {
		p.plan = nil
	}
	return err
}

func (p *planner) attach10(ctx context.Context, credit func() int) func(int) (consumer, error) {
	return func(int) (consumer, error) {
		r, err := p.q.cfg.dial10(ctx, nil, 0)
		return consumer10{r, credit}, err
	}
}

func (p *planner) attach091(ctx context.Context, n int) func(ready int) (consumer, error) {
	return func(ready int) (consumer, error) {
		if ready > 0 { // a count of 0 is unreliable, because RabbitMQ also reports 0 for a slow queue
			n = min(n, ready)
		}
		source, err := forward.FromQueue(p.q.cfg.Conn, forward.Subscription{Queue: p.q.cfg.Queue, AwaitAcks: true})(ctx, n, false)
		return &consumer091{source, n, p.q.cfg.Counted}, err
	}
}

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
