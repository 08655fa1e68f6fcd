package history

import "time"

// Reasons for removing a message from a queue. All but the last two are also the names of the broker's message counters.
const (
	expired       = "expired"
	overLength    = "maxlen"
	rejected      = "rejected"
	deliveryLimit = "delivery_limit"
	purged        = "purged"
	operator      = "operator"
	noTarget      = "no_target"
	queueDeleted  = "queue_deleted"
	sentWithQoS0  = "qos0"
)

// exit is one way for a message to leave a queue: the queue's name and the reason for the removal.
type exit struct{ queue, reason string }

// paths holds all possible moves and removals of one message, given the queue settings and client requests.
type paths struct {
	round       *round
	events      []Event                  // the message's events
	arrivals    map[string]time.Duration // earliest possible arrival time, by queue
	forwarded   map[string]bool          // the queues that the message can reach from another queue
	discards    map[exit]bool
	deadLetters map[exit]bool
}

// follow returns the possible paths of a message, starting from queue. `at` is the earliest time that the message can enter the queue.
func (r *round) follow(seq int, queue string, at time.Duration) *paths {
	p := &paths{round: r, events: r.messages[seq], arrivals: map[string]time.Duration{}, forwarded: map[string]bool{},
		discards: map[exit]bool{}, deadLetters: map[exit]bool{}}
	p.arrive(queue, at)
	return p
}

func (p *paths) forward(target string, at time.Duration) {
	p.forwarded[target] = true
	p.arrive(target, at)
}

func (p *paths) arrive(queue string, at time.Duration) {
	if earliest, ok := p.arrivals[queue]; ok && earliest <= at {
		return
	}
	p.arrivals[queue] = at
	p.followRequests(queue, at)
	for _, v := range p.round.queues[queue].versions {
		if at <= v.to {
			p.followSettings(queue, at, v)
		}
	}
}

func (p *paths) followRequests(queue string, at time.Duration) {
	r, q := p.round, p.round.queues[queue]
	for request, reason := range map[Type]string{SeamPurge: purged, SeamRemove: operator, SeamRecreate: queueDeleted} {
		for _, e := range q.events[request] {
			if at <= r.finished(e) && (request != SeamRemove || e.Seq == p.events[0].Seq) {
				p.discards[exit{queue, reason}] = true
			}
		}
	}
	for _, e := range q.events[SeamMove] {
		if at <= r.finished(e) {
			p.forward(e.Target, max(at, e.Since))
		}
	}
	for _, e := range q.events[SeamShovel] {
		p.forward(e.Target, max(at, e.Since))
	}
	for _, e := range p.actions(queue, Forward) {
		p.forward(e.Target, e.At)
	}
}

func (p *paths) followSettings(queue string, at time.Duration, v version) {
	leave := func(reason string, earliest time.Duration) { p.leave(exit{queue, reason}, max(earliest, v.from), v) }
	for _, ttl := range []time.Duration{v.TTL, p.ownTTL()} {
		if ttl > 0 {
			leave(expired, at+max(ttl-clockTolerance, 0))
		}
	}
	if v.dropsHead() || (v.Overflow == "reject-publish-dlx" && v.DeadLetterTo != "") {
		leave(overLength, at)
	}
	for _, e := range p.actions(queue, Reject) {
		leave(rejected, e.At)
	}
	disconnects := 0
	for _, e := range p.round.queues[queue].events[SeamDisconnect] {
		if at <= p.round.applied(e.At) {
			disconnects++
		}
	}
	if v.DeliveryLimit > 0 && len(p.actions(queue, Requeue))+disconnects > v.DeliveryLimit {
		leave(deliveryLimit, at)
	}
	if v.AtMostOnce && disconnects > 0 {
		p.discards[exit{queue, sentWithQoS0}] = true
	}
}

// leave records whether a message removed from a queue can be discarded, dead-lettered or either. The removal begins under the settings
// allowedBy, but newer settings may take effect before it commits. Those newer settings then decide the outcome.
func (p *paths) leave(x exit, earliest time.Duration, allowedBy version) {
	for _, v := range p.round.queues[x.queue].versions {
		switch {
		case earliest > allowedBy.to || v.from > allowedBy.to || v.to < allowedBy.to:
		case v.DeadLetterTo == "" && allowedBy.DeadLetterTo != "" && x.reason == expired: // allow no discard here: an expiry that began with a dead-letter target cannot commit after that target is removed
		case v.DeadLetterTo == "":
			p.discards[x] = true
		default:
			p.deadLetters[x] = true
			p.followDeadLetter(x.queue, max(earliest, v.from))
		}
	}
}

// followDeadLetter adds the possible targets of a dead-lettered message to its paths. It also considers the queue's later settings, because
// the message may be routed long after it left the queue.
func (p *paths) followDeadLetter(queue string, died time.Duration) {
	for _, v := range p.round.queues[queue].versions {
		switch {
		case died > v.to:
		case v.DeadLetterTo == "":
			p.discards[exit{queue, noTarget}] = true
		default:
			p.forward(v.DeadLetterTo, max(died, v.from))
		}
	}
}

// clockTolerance allows for clock skew between nodes. A message may expire early by this amount.
const clockTolerance = time.Second

func (p *paths) ownTTL() (ttl time.Duration) {
	for _, e := range p.events {
		ttl = max(ttl, e.TTL)
	}
	return ttl
}

func (p *paths) actions(queue string, action Action) (deliveries []Event) {
	for _, e := range p.events {
		if e.Queue == queue && e.Action == action {
			deliveries = append(deliveries, e)
		}
	}
	return deliveries
}
