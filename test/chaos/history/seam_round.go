package history

import (
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/policy"
)

const (
	// applyTime is the time allowed for a healthy cluster to apply a policy or to notice a closed connection.
	applyTime = 2 * time.Second
	// retryTime is the time allowed for applying a change after a fault. A leader retries a failed change only every 5 s.
	retryTime = 8 * time.Second
)

// round is the history of one round of the feature interaction ("seam") workload. Each round has its own topology.
type round struct {
	healthy  periods
	untimed  bool
	end      time.Duration
	queues   map[string]*seamQueue
	messages map[int][]Event // publishes and deliveries, by Seq
}

type seamQueue struct {
	events   map[Type][]Event
	versions []version
}

// version holds a queue's settings and the period in which they may have been in effect. Consecutive versions overlap in time.
type version struct {
	Settings
	period
}

func newRound(events []Event, healthy periods) *round {
	r := &round{healthy: healthy, queues: map[string]*seamQueue{}, messages: map[int][]Event{}}
	for _, e := range events {
		r.end = max(r.end, e.At)
		if e.Queue == "" || e.Outcome == Refused {
			continue
		}
		if r.queues[e.Queue] == nil {
			r.queues[e.Queue] = &seamQueue{events: map[Type][]Event{}}
		}
		q := r.queues[e.Queue]
		q.events[e.Type] = append(q.events[e.Type], e)
		if e.Type == SeamPublish || e.Type == SeamDeliver {
			r.messages[e.Seq] = append(r.messages[e.Seq], e)
		}
	}
	for _, q := range r.queues {
		for _, e := range q.events[SeamConfigure] {
			q.versions = append(q.versions, version{*e.Settings, period{e.Since, r.replaced(q, e)}})
		}
	}
	return r
}

// finished returns the latest time at which a request can take effect.
func (r *round) finished(request Event) time.Duration {
	if request.Outcome == OK || isPendingPolicy(request) {
		return request.At
	}
	return r.end
}

// isPendingPolicy reports whether a policy request returned policy.ErrPending: the change was stored, but a queue had not confirmed it yet.
func isPendingPolicy(e Event) bool { return strings.Contains(e.Detail, policy.ErrPending.Error()) }

// applied returns the deadline for a queue's leader to apply a change made at the given time.
func (r *round) applied(change time.Duration) time.Duration {
	if r.untimed {
		return r.end
	}
	if r.healthy.cover(change, change+applyTime) {
		return min(change+applyTime, r.end)
	}
	return r.nextHealthy(r.nextHealthy(change) + retryTime)
}

func (r *round) nextHealthy(t time.Duration) time.Duration {
	for _, p := range r.healthy {
		if t <= p.to {
			return min(max(t, p.from), r.end)
		}
	}
	return r.end
}

// replaced returns the latest time at which q may still use the settings of the event `old`.
func (r *round) replaced(q *seamQueue, old Event) time.Duration {
	end := r.end
	var seen []Settings // settings requested so far; a request that repeats one of them can succeed before the queue has applied it
	for _, e := range q.events[SeamConfigure] {
		if e.Since < r.finished(old) || e.At == old.At {
			continue
		}
		switch {
		case isPendingPolicy(e):
			end = min(end, r.applied(e.At))
		case e.Outcome != OK:
		case !slices.Contains(seen, *e.Settings):
			end = min(end, e.At)
		default:
			end = min(end, r.applied(e.At))
		}
		seen = append(seen, *e.Settings)
	}
	return end
}

func (s Settings) dropsHead() bool { return s.MaxLength > 0 && s.Overflow == "" }

// counts returns the queue's message counters, or nil if they do not cover the whole round, as when deleting the queue has reset them.
func (q *seamQueue) counts() *Counts {
	if len(q.events[SeamRecreate]) > 0 || len(q.events[SeamAudit]) == 0 {
		return nil
	}
	return q.events[SeamAudit][0].Counts
}
