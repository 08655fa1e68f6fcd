package history

import (
	"testing"
	"time"
)

func TestCheckerHandlesRatesBackoffAndExtensions(t *testing.T) {
	jobs, wrong := Settings{Backoff: true, Extendable: true}, []Kind{WrongPace}
	// deliveries delivers one message on one connection, once after each gap. The last delivery is accepted.
	deliveries := func(gaps ...time.Duration) func(*seamScript) {
		return func(s *seamScript) {
			s.publish(1)
			connected, at := s.now, s.now
			for _, gap := range gaps {
				at += gap * time.Millisecond
				e := s.deliver("a", Requeue)
				e.Since, e.At = connected, at
			}
			s.events[len(s.events)-1].Action = Accept
			s.audit("a", Counts{Acknowledged: 1})
		}
	}
	refusal := func(after time.Duration) func(*seamScript) {
		return func(s *seamScript) {
			e := s.add(Event{Type: SeamExtensionRefused, Queue: "a"})
			e.Since = e.At - after
			s.audit("a", Counts{})
		}
	}
	runSeamCases(t, []seamCase{
		{"deliveries at the rate", Settings{DeliveryRate: 10}, nil, deliveries(1, 100, 100, 100, 100, 100, 100, 100, 100)},
		{"deliveries above the rate", Settings{DeliveryRate: 10}, wrong, deliveries(1, 1, 1, 1, 1, 1, 1, 1, 1)},
		{"a growing delay", jobs, nil, deliveries(1, 80, 160, 310, 610, 610)},
		{"a delay that does not grow", jobs, wrong, deliveries(1, 100, 100)},
		{"a timeout after a late extension", jobs, nil, refusal(JobTimeout)},
		{"a timeout despite an extension", jobs, wrong, refusal(time.Second)},
	})
}
