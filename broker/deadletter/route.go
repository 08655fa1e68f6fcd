package deadletter

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/duplicate"
	"github.com/warrenmq/warren/broker/internal/xdeath"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// route builds the outgoing message and returns two lists of destinations. The queues in "now" receive the message immediately. The queues
// in "later" belong to delayed exchanges, and hold the message until the delay elapses.
func (r *Router) route(j *job) (m *queue.Message, now, later []queue.ID, delay time.Duration, err error) {
	if j.dead.To != nil && (*j.dead.To != leader.Destination{} || j.settings.Delays == "") {
		return r.routeMoved(j)
	}
	if j.settings.Delays != "" {
		return r.routeDelayed(j)
	}
	s := &j.settings
	l, err := Write(s, j.dead.Reason, j.dead.Died, &j.dead.Message)
	if err != nil {
		return nil, nil, nil, 0, err
	}
	r.countLoop(s, j.dead.Reason, l)
	m = &l.Message
	routed := r.cfg.Routes.Route(s.VHost, m.Exchange, m.RoutingKey, l.Keys, new(message.Of(m)))
	if routed.Exchange == nil {
		if !r.ledgerWarns(s) {
			r.logOnce("dead-letter exchange does not exist; dead-lettered messages "+unroutableAction(s), "vhost", s.VHost, "queue", s.Name, "exchange", m.Exchange)
		}
		return m, nil, nil, 0, nil
	}
	j.applySelectors(&routed, m)
	now, cycles := r.withoutCycles(l, routed.Queues)
	j.cycles = len(cycles) > 0
	if j.cycles && (len(now)+len(routed.Delayed) > 0 || !r.ledgerWarns(s)) {
		for _, name := range cycles {
			r.logOnce("dead-letter cycle detected; messages are not routed back to this queue", "queue", name)
		}
	}
	return m, now, routed.Delayed, routed.Delay, nil
}

// applySelectors removes the JMS subscriptions that do not select m from the route. It keeps them if the message would be left without the
// target that it needs: an operator's move would fail, and an at-least-once dead letter would stay in its queue forever.
func (j *job) applySelectors(routed *routing.Result, m *queue.Message) {
	all := *routed
	routed.Select(m, nil, new([]queue.ID))
	if routed.Unroutable() && (j.dead.To != nil || j.settings.DeadLettersWait) {
		*routed = all
	}
}

// ledgerWarns reports whether unroutable dead letters already cause a warning about dropped messages, so the Router need not log them.
func (r *Router) ledgerWarns(s *queue.Settings) bool {
	return !s.DeadLettersWait && (r.cfg.Level == nil || r.cfg.Level() >= level.Fourth)
}

// readable returns an error if an older node in the cluster might fail to decode m. That node would drop m at the next dead-lettering.
func (r *Router) readable(m *queue.Message) error {
	view, err := message.Parse(m.Properties)
	if err != nil || r.cfg.Level == nil || !view.ExceedsTableEntries() {
		return err
	}
	return level.Require(fmt.Sprintf("a message with more than %d headers", wire.TableEntriesMax), level.Second, r.cfg.Level())
}

// unroutableAction returns log text that describes the queue's handling of unroutable dead letters.
func unroutableAction(s *queue.Settings) string {
	if s.DeadLettersWait {
		return "wait until it is declared"
	}
	return "are dropped"
}

// withoutCycles removes the queues that would form a dead-letter cycle, and returns their names.
func (r *Router) withoutCycles(l *Letter, to []queue.ID) (kept []queue.ID, cycles []string) {
	for _, id := range to {
		if name, ok := r.cfg.Name(id); ok && l.Cycles(name) {
			cycles = append(cycles, name)
			continue
		}
		kept = append(kept, id)
	}
	return kept, cycles
}

// routeDelayed routes a message whose delay at an x-delayed-message exchange has elapsed. It updates x-delay and adds
// no x-death (compatibility row D18).
func (r *Router) routeDelayed(j *job) (m *queue.Message, now, later []queue.ID, delay time.Duration, err error) {
	p, err := wire.SplitProperties(j.dead.Message.Properties)
	if err != nil {
		return nil, nil, nil, 0, err
	}
	also, view := append(keysOf(p.Headers, "CC"), j.dead.Message.Blind...), message.Of(&j.dead.Message)
	next := j.dead.Message
	if ms, ok := routing.Delay(view.Headers()); ok {
		p.Headers, next.Extensions = waited(p.Headers, ms), withoutModifiedDelay(next.Extensions)
	}
	next.TTL = queue.NoTTL
	if ttl, ok, _ := view.TTL(); ok { // cannot fail: the TTL was validated at publish
		next.TTL = ttl
	}
	if next.Properties, err = p.Join(make([]byte, 0, len(next.Properties))); err != nil {
		return nil, nil, nil, 0, err
	}
	routed := r.cfg.Routes.RouteDelayed(j.settings.VHost, j.settings.Delays, next.RoutingKey, also, new(message.Of(&next)))
	if _, pending := topology.OriginalName(j.settings.Delays); pending && routed.Exchange == nil {
		return nil, nil, nil, 0, errRenamed
	}
	j.applySelectors(&routed, &next)
	next.DuplicateCheck = r.duplicateCheck(&next, &routed)
	return &next, routed.Queues, routed.Delayed, routed.Delay, nil
}

// errRenamed means that an exchange has lost its temporary name after a promotion. The retry has the queue's new settings.
var errRenamed = errors.New("the delayed-message exchange has been renamed")

// firstArrival is the deduplication check for a message that leaves a delayed exchange. Dead-lettered and moved messages normally skip
// deduplication, but a delayed message is a new publish that reaches its queues for the first time.
var firstArrival = queue.NewDuplicateCheck()

// duplicateCheck returns the deduplication check for a message leaving a delayed exchange. Deduplication applies only to messages from
// publishers, so the result is nil if the message was dead-lettered or moved to the exchange.
func (r *Router) duplicateCheck(m *queue.Message, routed *routing.Result) *queue.DuplicateCheck {
	if m.Died || m.Hops > 0 || (r.cfg.Level != nil && r.cfg.Level() < level.Third) {
		return nil
	}
	return cmp.Or(routed.DuplicateCheck, firstArrival)
}

// errNeverDied means that a message was never dead-lettered, so it has no source queue to move back to.
var errNeverDied = errors.New("the message was never dead-lettered")

// routeMoved routes a message moved by an operator. A message moved directly to a queue keeps its exchange and routing key,
// unless the move asks for those in x-death.
func (r *Router) routeMoved(j *job) (m *queue.Message, now, later []queue.ID, delay time.Duration, err error) {
	p, err := wire.SplitProperties(j.dead.Message.Properties)
	if err != nil {
		return nil, nil, nil, 0, err
	}
	to, next := *j.dead.To, j.dead.Message
	if to.Back {
		d, died := xdeath.Latest(&next)
		switch {
		case !died, d.Unverified && r.cfg.Level != nil && r.cfg.Level() < level.Seventh: // all leaders must agree on what is a dead letter
			return nil, nil, nil, 0, errNeverDied
		case to.OriginalAddress && !d.HasAddress:
			return nil, nil, nil, 0, errors.New(xdeath.NoAddress)
		case to.OriginalAddress:
			next.Exchange, next.RoutingKey = d.Exchange, d.RoutingKey
		}
		to.Queue = d.Queue
	}
	r.markMoved(&next)
	if _, kept := topology.OriginalName(j.settings.Name); kept && j.settings.Ageless { // a move does not carry the promotion's redelivered flag
		next = duplicate.Mark(next)
	}
	if to.Queue != "" {
		if r.cfg.Level == nil || r.cfg.Level() >= level.Seventh {
			xdeath.MarkMovedTo(&next, to.Queue)
		}
		return &next, r.cfg.Routes.Route(j.settings.VHost, "", to.Queue, nil, new(message.View)).Queues, nil, 0, nil
	}
	if to == (leader.Destination{}) {
		return nil, nil, nil, 0, errUnroutable
	}
	xdeath.ClearMovedTo(&next)
	next.Exchange = to.Exchange
	also := append(keysOf(p.Headers, "CC"), next.Blind...)
	if to.HasKey {
		next.RoutingKey, also = to.Key, nil
	}
	routed := r.cfg.Routes.Route(j.settings.VHost, next.Exchange, next.RoutingKey, also, new(message.Of(&next)))
	j.applySelectors(&routed, &next)
	return &next, routed.Queues, routed.Delayed, routed.Delay, nil
}

// markMoved ensures that a moved message is not scheduled again and that cycle detection ignores its old x-death entries.
func (r *Router) markMoved(m *queue.Message) {
	m.Extensions = m.Extensions.WithoutDue()
	switch {
	case !m.Died:
	case r.cfg.Level != nil && r.cfg.Level() < level.Fourth:
		m.Died = false // older nodes ignore DeathsSinceMove, so make the next dead-lettering discard the old x-death entries instead
	default:
		m.Extensions = m.Extensions.WithDeathsSinceMove(0)
	}
}

// maxLogged limits how many distinct warnings logOnce remembers.
const maxLogged = 1024

// logOnce suppresses repeats of a log line that would otherwise appear for every message.
func (r *Router) logOnce(text string, args ...any) {
	var key strings.Builder
	key.WriteString(text)
	for _, a := range args {
		key.WriteByte(0)
		if s, ok := a.(string); ok {
			key.WriteString(s)
		}
	}
	r.mu.Lock()
	_, logged := r.logged[key.String()]
	if !logged {
		if len(r.logged) >= maxLogged {
			clear(r.logged)
		}
		r.logged[key.String()] = struct{}{}
	}
	r.mu.Unlock()
	if !logged {
		r.logger.Warn(text, args...)
	}
}

// Queues routes a stored or broker-generated message through an exchange, and returns the target queues. It ignores x-delay.
func Queues(t *routing.Table, vhost, exchange string, m *queue.Message) []queue.ID {
	p, err := wire.SplitProperties(m.Properties)
	if err != nil {
		return nil
	}
	also := append(keysOf(p.Headers, "CC"), m.Blind...)
	routed := t.RouteDelayed(vhost, exchange, m.RoutingKey, also, new(message.Of(m)))
	return routed.Queues
}
