package core

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/typed"
)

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
