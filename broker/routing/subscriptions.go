package routing

import (
	"slices"

	"github.com/warrenmq/warren/broker/internal/jmstopic"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xmaps"
)

// JMS topics have two rules that bindings cannot express. A temporary topic reaches only its own subscriptions, and a subscription gets only
// the messages that it selects. The first rule depends only on the routing key, so every route follows it. The second needs the whole
// message, so a route lists its selective subscriptions, and Result.Select applies them.

const (
	// maxSelectorBytes limits the selectors that a virtual host applies at publish time, and thus the memory of their compiled forms. Each
	// selector counts as the length of its text plus selectorOverhead. A subscription that is added beyond the limit stores every message.
	maxSelectorBytes = 4 << 20
	selectorOverhead = 256
)

// subscription is a JMS topic subscription that does not take every message. Its fields are constant.
type subscription struct {
	queue    queue.ID
	noLocal  string
	selector *jmstopic.Selector // may be nil
}

// subscriptions holds the selective subscriptions of a virtual host.
type subscriptions struct {
	byQueue       map[queue.ID]*subscription
	selectorBytes int
}

func (s *subscriptions) add(q *topology.Queue) {
	terms := jmstopic.TermsOf(q)
	added := subscription{queue: q.ID, noLocal: terms.NoLocal}
	if size := len(terms.Filters) + selectorOverhead; terms.Filters != "" && s.selectorBytes+size <= maxSelectorBytes {
		added.selector = &jmstopic.Selector{Filters: terms.Filters}
		s.selectorBytes += size
	}
	if added.selector == nil && added.noLocal == "" {
		return
	}
	xmaps.Put(&s.byQueue, q.ID, new(added))
}

func (s *subscriptions) remove(id queue.ID) {
	if old := s.byQueue[id]; old != nil && old.selector != nil {
		s.selectorBytes -= len(old.selector.Filters) + selectorOverhead
	}
	delete(s.byQueue, id)
}

// among returns the selective subscriptions in queues, in the same order.
func (s *subscriptions) among(queues []queue.ID) (found []*subscription) {
	if len(s.byQueue) == 0 {
		return nil
	}
	for _, id := range queues {
		if sub := s.byQueue[id]; sub != nil {
			found = append(found, sub)
		}
	}
	return found
}

// Origin identifies a publisher to the subscriptions that have the no-local filter.
type Origin interface {
	// IsOrigin reports whether a subscription's no-local argument names this publisher.
	IsOrigin(name string) bool
}

// Select removes the JMS topic subscriptions that do not select m from r.Queues, and returns their number. The origin may be nil. The new
// r.Queues is stored in *buffer, which the caller may reuse once it is done with r. Further calls do nothing.
func (r *Result) Select(m *queue.Message, from Origin, buffer *[]queue.ID) (removed int) {
	if len(r.selective) == 0 {
		return 0
	}
	kept, pending, work := (*buffer)[:0], r.selective, 0
	for _, id := range r.Queues {
		refuses := false
		if len(pending) > 0 && pending[0].queue == id {
			refuses = pending[0].refuses(m, from, &work)
			pending = pending[1:]
		}
		if !refuses {
			kept = append(kept, id)
		}
	}
	removed = len(r.Queues) - len(kept)
	r.Queues, r.selective, *buffer = kept, nil, kept
	return removed
}

// refuses adds the cost of the selector to *work. It skips the selector once that work has reached its limit.
func (s *subscription) refuses(m *queue.Message, from Origin, work *int) bool {
	if s.noLocal != "" && from != nil && from.IsOrigin(s.noLocal) {
		return true
	}
	if s.selector == nil || *work >= jmstopic.MaxWork {
		return false
	}
	refuses, steps := s.selector.Refuses(m)
	*work += steps
	return refuses
}

// matchTopics matches the message against the bindings of jmstopic.Exchange. It returns false if all routing keys are temporary topics. Such a
// message must not reach the alternate exchange either.
func (w *walk) matchTopics(x *exchange) (public bool) {
	w.topics = true
	if !jmstopic.IsTemporary(w.key) && !slices.ContainsFunc(w.also, jmstopic.IsTemporary) {
		x.matcher.match(w)
		return true
	}
	x.temporary.match(w)
	key, also := w.key, w.also
	if jmstopic.IsTemporary(key) && len(also) == 0 {
		return false
	}
	others := slices.DeleteFunc(append([]string{key}, also...), jmstopic.IsTemporary)
	if len(others) == 0 {
		return false
	}
	w.key, w.also = others[0], others[1:]
	x.matcher.match(w)
	w.key, w.also = key, also
	return true
}
