package core

import (
	"context"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// Publish sends a routed message to its queues, and blocks while too many bytes are in flight. Unless tag is 0, SessionOptions.Confirms
// receives the outcome exactly once, possibly before Publish returns. A nil outcome means that the message is committed in every queue. If
// Publish itself fails, the front end must close the session.
func (s *Session) Publish(ctx context.Context, p *Publication, tag uint64) error {
	s.countPublish(p, tag != 0)
	s.tracePublish(p)
	r := s.receipt(tag)
	if p.Finished != nil {
		r.Confirms = &watchedOutcome{r.Confirms, p.Finished}
	}
	if w := p.Waiter; w != nil {
		r.Admitted = true
		if w.failed != nil {
			s.fail(r, w.failed)
			return nil
		}
		if w.memory != nil {
			if reserved, ok := w.memory.(confirm.Transferable); ok {
				r.Memory = reserved.Memory()
			} else {
				ctx = reservationInContext(ctx, w.memory)
			}
			defer w.releaseMemory()
		}
	}
	return s.send(ctx, p, r)
}

// Reject reports a failed publish to SessionOptions.Confirms. Use it when Route has failed.
func (s *Session) Reject(tag uint64, cause error) { s.fail(s.receipt(tag), cause) }

func (s *Session) receipt(tag uint64) confirm.Receipt {
	s.publishes.sent++
	if tag == 0 {
		return confirm.Receipt{Confirms: unconfirmedOutcomes{s}, Tag: s.publishes.sent}
	}
	return confirm.Receipt{Confirms: confirmedOutcomes{s}, Tag: tag, MayFail: true}
}

func (s *Session) send(ctx context.Context, p *Publication, r confirm.Receipt) error {
	m, to := &p.Message, &p.Route
	s.addTargets(to.Queues)
	if len(to.Delayed) > 0 {
		if len(to.Queues) > 0 {
			r = r.Split(2)
		}
		ttl := m.TTL
		m.TTL = to.Delay
		if err := s.sendTo(ctx, to.Delayed, m, r); err != nil || len(to.Queues) == 0 {
			return err
		}
		m.TTL = ttl
	}
	if len(to.Queues) == 0 {
		r.Notify(nil)
		return nil
	}
	return s.sendTo(ctx, to.Queues, m, r)
}

func (s *Session) sendTo(ctx context.Context, to []queue.ID, m *queue.Message, r confirm.Receipt) error {
	err := s.c.cfg.Publisher.Publish(ctx, to, m, r)
	if err == nil || ctx.Err() != nil || !r.MayFail {
		return err
	}
	s.fail(r, err)
	return nil
}

func (s *Session) fail(r confirm.Receipt, err error) {
	s.c.b.refusedPublishes.Log(s.Logger(), "publish refused", "error", err)
	r.Notify(err)
}

// confirmedOutcomes receives the outcomes of publishes that need a confirm, and passes them on to the front end.
type confirmedOutcomes struct{ s *Session }

func (o confirmedOutcomes) Confirmed(tags []uint64, err error) {
	s := o.s
	if err != nil {
		s.c.countFailedPublishes(err, len(tags), true)
	}
	s.publishes.done.Add(uint64(len(tags)))
	s.options.Confirms.Confirmed(tags, err)
	s.publishes.notify()
	if err == nil {
		s.Count(stats.NoQueue, stats.Confirm, len(tags))
	}
}

// unconfirmedOutcomes counts the outcomes of publishes that need no confirm. It passes only failures on to the front end.
type unconfirmedOutcomes struct{ s *Session }

func (o unconfirmedOutcomes) Confirmed(tags []uint64, err error) {
	if err != nil {
		o.s.c.countFailedPublishes(err, len(tags), false)
	}
	if refused := o.s.options.Refused; err != nil && refused != nil {
		refused(err) // report the failure first, because counting the outcome can let AwaitEffects return
	}
	o.s.publishes.done.Add(uint64(len(tags)))
	o.s.publishes.notify()
}

// watchedOutcome calls Publication.Finished before it passes the outcome on.
type watchedOutcome struct {
	next     confirm.Listener
	finished func()
}

func (o *watchedOutcome) Confirmed(tags []uint64, err error) {
	o.finished()
	o.next.Confirmed(tags, err)
}
