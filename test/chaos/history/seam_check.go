package history

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// checkSeams checks the feature interaction ("seam") workload. It separately checks each round whose broker counters were recorded.
//
// The check makes these allowances:
//   - A request with an unknown outcome may take effect until the end of its round, or never.
//   - Old settings end when a policy change succeeds. If the change is stored but unconfirmed, or repeats an earlier change, they may
//     last until retryTime after the cluster has recovered.
//   - A message that is being removed or dead-lettered during a policy change may follow the new dead-letter settings. If those have no
//     exchange, it may be discarded, but not as expired.
//   - The response to a purge may count too few messages during a fault, because it covers only the node's last attempt.
//   - A QoS 0 session may lose messages that were published before the broker noticed the end of its last connection.
//   - A deleted queue loses its ledger, so its discards are checked by reason and time, but not by number. A round deletes at most one of
//     its queues.
func checkSeams(events []Event) (found []Violation) {
	rounds := map[int][]Event{}
	for _, e := range events {
		if e.Round > 0 {
			rounds[e.Round] = append(rounds[e.Round], e)
		}
	}
	healthy, untimed := healthyPeriods(events), isUntimed(events)
	for number, events := range rounds {
		if !slices.ContainsFunc(events, func(e Event) bool { return e.Type == SeamAudit }) {
			found = append(found, violation(Incomplete, events[len(events)-1], "round %d of the seam workload was not audited", number))
			continue
		}
		r := newRound(events, healthy)
		r.untimed = untimed
		found = append(found, r.check()...)
	}
	return found
}

func (r *round) check() (found []Violation) {
	allowed := &paths{round: r, forwarded: map[string]bool{}, discards: map[exit]bool{}, deadLetters: map[exit]bool{}}
	missing := discardMatching{round: r, assigned: map[exit][]*paths{}}
	for _, seq := range slices.Sorted(maps.Keys(r.messages)) {
		events := r.messages[seq]
		first := slices.IndexFunc(events, func(e Event) bool { return e.Type == SeamPublish })
		if first < 0 {
			found = append(found, violation(Unexpected, events[0], "never published: %s", describe(events)))
			continue
		}
		sent := events[first]
		p := r.follow(seq, sent.Queue, sent.Since)
		maps.Copy(allowed.forwarded, p.forwarded)
		maps.Copy(allowed.discards, p.discards)
		maps.Copy(allowed.deadLetters, p.deadLetters)
		if i := slices.IndexFunc(events, p.forbids); i >= 0 {
			found = append(found, violation(Unexpected, events[i], "no setting or request could take this message to %s: %s", events[i].Queue, describe(events)))
			continue
		}
		queue, owed := lastHolder(events)
		if !owed {
			continue
		}
		switch p = r.follow(seq, queue, p.arrivals[queue]); {
		case len(p.discards) == 0:
			found = append(found, violation(Lost, sent, "%s; nothing allowed a discard from %v", describe(events), slices.Sorted(maps.Keys(p.arrivals))))
		case !missing.assign(p, map[exit]bool{}):
			found = append(found, violation(Lost, sent, "%s; the ledgers count too few discards for %v", describe(events), slices.Collect(maps.Keys(p.discards))))
		}
	}
	for _, q := range r.queues {
		found = slices.Concat(found, q.checkRate(), r.checkBackoff(q), q.checkExtensions())
		for _, audit := range q.events[SeamAudit] {
			found = append(found, q.checkAudit(audit, allowed)...)
		}
	}
	return found
}

// forbids reports whether e is impossible, because the message could not have reached e.Queue by the time of e.
func (p *paths) forbids(e Event) bool {
	earliest, ok := p.arrivals[e.Queue]
	return !ok || e.At < earliest
}

// lastHolder returns the last queue known to have held a message. owed is true if a queue held the message and no consumer accepted it.
func lastHolder(events []Event) (queue string, owed bool) {
	for _, e := range events {
		switch {
		case e.Action == Accept:
			return "", false
		case e.Type == SeamDeliver, e.Outcome == OK && queue == "":
			queue = e.Queue
		}
	}
	return queue, queue != ""
}

func describe(events []Event) string {
	var b strings.Builder
	fmt.Fprintf(&b, "message %d of round %d", events[0].Seq, events[0].Round)
	for _, e := range events {
		if e.Type == SeamPublish {
			fmt.Fprintf(&b, ", sent to %s at %s (%s, n%d, %s)", e.Queue, seconds(e.Since), e.Name, e.Node, e.Outcome)
		} else {
			fmt.Fprintf(&b, ", %s from %s at %s", e.Action, e.Queue, seconds(e.At))
		}
	}
	return b.String()
}

// discardMatching explains each missing message with a discard that the broker counted. The discard's reason must be possible for that
// message. Each discard is used only once, so a purge of 3 messages explains at most 3 missing messages.
type discardMatching struct {
	round    *round
	assigned map[exit][]*paths
}

// assign finds a counted discard that explains a missing message. If all candidates are taken, it tries to reassign other messages, as in
// bipartite matching.
func (m discardMatching) assign(p *paths, tried map[exit]bool) bool {
	for x := range p.discards {
		if tried[x] {
			continue
		}
		tried[x] = true
		if len(m.assigned[x]) < m.capacity(x) {
			m.assigned[x] = append(m.assigned[x], p)
			return true
		}
		for i, other := range m.assigned[x] {
			if m.assign(other, tried) {
				m.assigned[x][i] = p
				return true
			}
		}
	}
	return false
}

func (m discardMatching) capacity(x exit) int {
	switch c := m.round.queues[x.queue].counts(); {
	case c == nil:
		return math.MaxInt
	case x.reason == noTarget:
		return c.DeadLetters[noTarget]
	case x.reason == sentWithQoS0:
		return c.Acknowledged + c.Discarded["skipped"]
	default:
		return c.Discarded[x.reason]
	}
}
