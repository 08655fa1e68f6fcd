package history

import (
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/policy"
)

// seamScript builds a history of the feature interaction ("seam") workload, with one event per second. The history starts on a healthy
// cluster with the queues "a" and "b".
type seamScript struct {
	events []Event
	now    time.Duration
	round  int
}

func (s *seamScript) add(e Event) *Event {
	s.now += time.Second
	e.At, e.Since, e.Round, e.Outcome = s.now, s.now-time.Millisecond, s.round, OK
	s.events = append(s.events, e)
	return &s.events[len(s.events)-1]
}

func (s *seamScript) nextRound(a Settings) {
	s.round++
	s.configure(a)
	s.configure(Settings{}).Queue = "b"
}

func (s *seamScript) configure(settings Settings) *Event {
	return s.add(Event{Type: SeamConfigure, Queue: "a", Settings: &settings})
}

// liftSlowly adds a request that removes all settings. The request times out before the queue applies the change.
func (s *seamScript) liftSlowly() {
	e := s.configure(Settings{})
	e.Outcome, e.Detail = Unknown, policy.ErrPending.Error()
}

func (s *seamScript) publish(seq int) *Event {
	return s.add(Event{Type: SeamPublish, Queue: "a", Seq: seq})
}

func (s *seamScript) deliver(queue string, action Action) *Event {
	return s.add(Event{Type: SeamDeliver, Queue: queue, Seq: 1, Action: action})
}

func (s *seamScript) request(kind Type, count int) *Event {
	return s.add(Event{Type: kind, Queue: "a", Target: "b", Count: count})
}

// audit records a reading of a queue's message counters. It fills in the totals so that they add up.
func (s *seamScript) audit(queue string, c Counts) *Counts {
	c.Removed = c.Acknowledged + c.Moved + sum(c.Discarded) + sum(c.DeadLettered)
	c.Stored = c.Held + c.Removed
	c.DeadLetters = map[string]int{"confirmed": sum(c.DeadLettered)}
	return s.add(Event{Type: SeamAudit, Queue: queue, Counts: &c}).Counts
}

func (s *seamScript) discarded(reason string, n int) {
	s.audit("a", Counts{Discarded: map[string]int{reason: n}})
}

func dropOne(s *seamScript) {
	s.publish(1)
	s.discarded(overLength, 1)
}

var (
	none, limited = Settings{}, Settings{MaxLength: 1}
	both          = []Kind{Lost, WrongLedger}
)

type seamCase struct {
	name     string
	settings Settings
	want     []Kind
	script   func(*seamScript)
}

func runSeamCases(t *testing.T, tests []seamCase) {
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var s seamScript
			s.add(Event{Type: Recovered})
			s.nextRound(test.settings)
			test.script(&s)
			found := checkSeams(s.events)
			if !slices.EqualFunc(found, test.want, func(v Violation, want Kind) bool { return v.Kind == want }) {
				t.Errorf("found %v, want %v", found, test.want)
			}
		})
	}
}

func TestMessageLossCheckerHandlesDeliveries(t *testing.T) {
	runSeamCases(t, []seamCase{
		{"an accepted message", none, nil, func(s *seamScript) {
			s.publish(1)
			s.deliver("a", Accept)
			s.audit("a", Counts{Acknowledged: 1})
		}},
		{"an unconfirmed message may be missing", none, nil, func(s *seamScript) {
			s.publish(1).Outcome = Unknown
			s.audit("a", Counts{})
		}},
		{"a requeued message is owed even if it was not confirmed", none, both, func(s *seamScript) {
			s.publish(1).Outcome = Unknown
			s.deliver("a", Requeue)
			s.audit("a", Counts{Acknowledged: 1})
		}},
	})
}

func TestMessageLossCheckerHandlesLengthLimitsAndTTLs(t *testing.T) {
	runSeamCases(t, []seamCase{
		{"a length limit may drop", limited, nil, dropOne},
		{"reject-publish may not drop", Settings{MaxLength: 1, Overflow: "reject-publish"}, both, dropOne},
		{"a queue with a dead-letter target may not discard", Settings{MaxLength: 1, DeadLetterTo: "b"}, both, dropOne},
		{"a removed limit may not drop, even during a fault", limited, both, func(s *seamScript) {
			s.add(Event{Type: Fault})
			s.configure(none)
			dropOne(s)
		}},
		{"a removal with an unknown outcome may have failed", limited, nil, func(s *seamScript) {
			s.configure(none).Outcome = Unknown
			dropOne(s)
		}},
		{"a limit with an unknown outcome may overtake its removal", none, nil, func(s *seamScript) {
			s.configure(limited).Outcome = Unknown
			s.configure(none)
			dropOne(s)
		}},
		{"a request that was not sent has no effect", none, both, func(s *seamScript) {
			s.configure(limited).Outcome = Refused
			dropOne(s)
		}},
		{"a slow removal may wait for the end of the fault", limited, nil, func(s *seamScript) {
			s.add(Event{Type: Fault})
			s.liftSlowly()
			s.now += time.Minute
			dropOne(s)
		}},
		{"a slow removal is in effect after the recovery", limited, both, func(s *seamScript) {
			s.add(Event{Type: Fault})
			s.liftSlowly()
			s.add(Event{Type: Recovered})
			s.now += retryTime
			dropOne(s)
		}},
		{"a successful removal is in effect, however long it took", limited, both, func(s *seamScript) {
			s.add(Event{Type: Fault})
			s.now += time.Minute
			s.configure(none).Since -= time.Minute
			dropOne(s)
		}},
		{"an earlier round excuses nothing", limited, both, func(s *seamScript) {
			dropOne(s)
			s.nextRound(none)
			dropOne(s)
		}},
		{"a TTL that has passed", none, nil, func(s *seamScript) {
			s.publish(1).TTL = time.Second
			s.discarded(expired, 1)
		}},
		{"a TTL that has not passed", Settings{TTL: time.Hour}, both, func(s *seamScript) {
			s.publish(1)
			s.discarded(expired, 1)
		}},
	})
}

func TestMessageLossCheckerHandlesOperatorActions(t *testing.T) {
	runSeamCases(t, []seamCase{
		{"a purge explains only as many messages as it removed", none, []Kind{Lost}, func(s *seamScript) {
			s.publish(1)
			s.publish(2)
			s.request(SeamShovel, 0)
			s.request(SeamPurge, 1)
			s.audit("a", Counts{Acknowledged: 1, Discarded: map[string]int{purged: 1}})
		}},
		{"each message gets the discard that only it can use", limited, nil, func(s *seamScript) {
			for seq := range 20 {
				if seq == 10 {
					s.request(SeamPurge, 10)
				}
				s.publish(seq)
			}
			s.audit("a", Counts{Discarded: map[string]int{purged: 10, overLength: 10}})
		}},
		{"deleting one message does not explain another", none, both, func(s *seamScript) {
			s.publish(1)
			s.request(SeamRemove, 1).Seq = 2
			s.discarded(operator, 1)
		}},
		{"deleting a queue explains only earlier messages", none, []Kind{Lost}, func(s *seamScript) {
			s.publish(1)
			s.request(SeamRecreate, 0)
			s.publish(2)
			s.audit("a", Counts{})
		}},
		{"a shoveled message is not a duplicate", none, both, func(s *seamScript) {
			s.publish(1)
			s.request(SeamShovel, 0)
			s.audit("b", Counts{Duplicates: 1})
		}},
		{"a moved message", none, nil, func(s *seamScript) {
			s.publish(1)
			s.request(SeamMove, 1)
			s.deliver("b", Accept)
			s.audit("a", Counts{Moved: 1})
		}},
		{"a purge that reports too few messages", none, []Kind{WrongLedger}, func(s *seamScript) {
			s.publish(1)
			s.request(SeamPurge, 0)
			s.discarded(purged, 1)
		}},
		{"a purge may have been repeated during a fault", none, nil, func(s *seamScript) {
			s.publish(1)
			s.add(Event{Type: Fault})
			s.request(SeamPurge, 0)
			s.discarded(purged, 1)
		}},
	})
}

func TestMessageLossCheckerHandlesDeadLettersAndFailedDeliveries(t *testing.T) {
	runSeamCases(t, []seamCase{
		{"a dead letter without a cause", Settings{DeadLetterTo: "b"}, []Kind{Unexpected}, func(s *seamScript) {
			s.publish(1)
			s.deliver("b", Accept)
			s.audit("b", Counts{Acknowledged: 1})
			s.request(SeamShovel, 0) // the shovel starts too late to explain the delivery
		}},
		{"a dead letter that is dropped as a cycle", Settings{DeadLetterTo: "b"}, both, func(s *seamScript) {
			s.publish(1)
			s.deliver("a", Reject)
			s.audit("a", Counts{DeadLettered: map[string]int{rejected: 1}}).DeadLetters = map[string]int{"cycle": 1}
		}},
		{"a dead letter whose exchange is no longer set", Settings{DeadLetterTo: "b"}, nil, func(s *seamScript) {
			s.publish(1)
			s.deliver("a", Reject)
			s.configure(none)
			s.audit("a", Counts{DeadLettered: map[string]int{rejected: 1}}).DeadLetters = map[string]int{noTarget: 1}
		}},
		{"an expiry that is committed under the next settings", Settings{TTL: time.Second}, nil, func(s *seamScript) {
			s.publish(1)
			s.configure(Settings{DeadLetterTo: "b"})
			s.deliver("b", Accept)
			s.audit("a", Counts{DeadLettered: map[string]int{expired: 1}})
		}},
		{"failures above the delivery limit", Settings{DeliveryLimit: 1}, nil, func(s *seamScript) {
			s.publish(1)
			s.deliver("a", Requeue)
			s.request(SeamDisconnect, 0)
			s.discarded(deliveryLimit, 1)
		}},
		{"failures within the delivery limit", Settings{DeliveryLimit: 1}, both, func(s *seamScript) {
			s.publish(1)
			s.deliver("a", Requeue)
			s.discarded(deliveryLimit, 1)
		}},
		{"QoS 0 may lose a message with its connection, but not while offline", Settings{AtMostOnce: true}, []Kind{Lost}, func(s *seamScript) {
			s.publish(1)
			s.request(SeamDisconnect, 0)
			s.now += applyTime
			s.publish(2)
			s.audit("a", Counts{Acknowledged: 2})
		}},
	})
}

func TestMessageLossCheckerDetectsStuckQueuesAndWrongCounters(t *testing.T) {
	runSeamCases(t, []seamCase{
		{"a queue that cannot be drained", none, []Kind{Stuck}, func(s *seamScript) {
			s.publish(1).Outcome = Unknown
			s.audit("a", Counts{Held: 1})
		}},
		{"a ledger that does not add up", none, []Kind{WrongLedger}, func(s *seamScript) { s.audit("a", Counts{}).Removed++ }},
		{"a missing ledger", none, []Kind{WrongLedger}, func(s *seamScript) { s.request(SeamAudit, 0) }},
		{"a round without an audit", none, []Kind{Incomplete}, func(*seamScript) {}},
	})
}

func TestMessageLossCheckerRejectsAHistoryWithoutAuditsOrDeliveries(t *testing.T) {
	var s seamScript
	s.nextRound(Settings{})
	configured := len(s.events)
	s.publish(1)
	s.deliver("a", Accept)
	s.audit("a", Counts{Acknowledged: 1})
	s.audit("b", Counts{})
	if found := checkSeamCoverage(s.events); len(found) > 0 {
		t.Errorf("a complete history has %v", found)
	}
	for i := configured; i < len(s.events); i++ {
		if found := checkSeamCoverage(slices.Delete(slices.Clone(s.events), i, i+1)); len(found) != 1 {
			t.Errorf("without %+v: found %v, want one violation", s.events[i], found)
		}
	}
}
