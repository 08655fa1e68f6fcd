package core

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// setDueTime validates the headers that hold a time, and schedules the message if it has x-deliver-at. copies holds the CC and BCC keys.
func (s *Session) setDueTime(p *Publication, copies []string) error {
	if s.c.mover { // the message has already been delayed in its source queue, and a refusal would leave it stuck there
		return nil
	}
	err := cmp.Or(s.checkDurationHeaders(p, copies), s.applyDeliverAt(p))
	if err != nil && p.Accepted {
		s.c.b.ignoredDueTimes.Log(s.Logger(), "invalid header ignored", "reason", err)
		return nil
	}
	return err
}

// applyDeliverAt schedules the message for the time in its x-deliver-at header. Below cluster level 3, it ignores the header and logs a
// warning. Earlier releases accept the header, so an error would break existing publishers during a rolling upgrade.
func (s *Session) applyDeliverAt(p *Publication) error {
	name, value, ok := p.View.RequestedDueTime()
	if !ok {
		return nil
	}
	if err := s.c.view(func(t *topology.Topology) error { return t.RequireLevel(level.Third, "scheduling") }); err != nil {
		s.c.b.ignoredDueTimes.Log(s.Logger(), "x-deliver-at header ignored; the message is delivered immediately", "reason", err)
		return nil
	}
	due, err := message.DueTime(name, value, s.c.cfg.Clock.Now())
	if err == nil {
		p.Message.Extensions = p.Message.Extensions.WithoutDue().WithDue(due, p.View.MessageID())
	}
	return err
}

// checkDurationHeaders refuses a routed message whose x-delay or x-cache-ttl header cannot be read, but only if the header would have an
// effect. Elsewhere, these are ordinary headers that may have any value. p.Route does not yet include the CC and BCC keys in copies.
func (s *Session) checkDurationHeaders(p *Publication, copies []string) error {
	return cmp.Or(s.checkDelay(p, copies), s.checkCacheTTL(p, copies))
}

func (s *Session) checkDelay(p *Publication, copies []string) error {
	if len(p.Route.Delayed) > 0 || !p.View.HasInvalidDuration(routing.DelayHeader, routing.MaxDelay) {
		return nil
	}
	value, _ := p.View.Header(routing.DelayHeader)
	err := routing.CheckDelay(value)
	if err == nil {
		return nil
	}
	// A delayed exchange can be anywhere on the route, so ask whether the message would wait if its delay were valid.
	moreKeys := slices.Concat(copies, p.AliasKeys)
	wouldWait := len(s.routes.Route(p.Message.Exchange, p.Message.RoutingKey, moreKeys, withValidDelay{&p.View}).Delayed) > 0
	s.findQueues(p, moreKeys) // routing again has invalidated p.Route
	if !wouldWait {
		return nil
	}
	return errorf(PreconditionFailed, "invalid %s: %s %v; use the number of milliseconds to wait", routing.DelayHeader, typed.Quote(value), err)
}

// withValidDelay presents a message to routing with another x-delay header.
type withValidDelay struct{ *message.View }

func (m withValidDelay) Headers() topology.Arguments {
	headers := topology.Arguments{}
	maps.Copy(headers, m.View.Headers())
	headers[routing.DelayHeader] = int64(1)
	return headers
}

func (s *Session) checkCacheTTL(p *Publication, copies []string) error {
	if !p.View.HasInvalidDuration(policy.CacheTTL, math.MaxInt64) {
		return nil
	}
	value, _ := p.View.Header(policy.CacheTTL)
	_, invalid := typed.Milliseconds(value)
	if invalid == nil || invalid == typed.ErrRange || value == nil || value == "" { // the queue caps a time that is too long
		return nil
	}
	if len(copies) > 0 {
		s.findQueues(p, slices.Concat(copies, p.AliasKeys))
	}
	return s.c.view(func(t *topology.Topology) error {
		deduplicates := func(id queue.ID) bool {
			q := t.QueueByID(id)
			return q != nil && t.Deduplication(q).Enabled()
		}
		if p.Route.DuplicateCheck == nil && !slices.ContainsFunc(p.Route.Queues, deduplicates) {
			return nil
		}
		return errorf(PreconditionFailed, "invalid %s: %s %v; use a number of milliseconds", policy.CacheTTL, typed.Quote(value), invalid)
	})
}
