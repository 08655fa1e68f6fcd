package history

import (
	"slices"
	"time"
)

// schedule is the client's view of a scheduled message.
type schedule struct {
	// The range in which the message's actual due time lies. The due time is uncertain if a scheduling request had an unknown outcome, or
	// if the response arrived after the requested due time.
	earliest, latest time.Duration
	canceled         bool
}

// checkSchedules finds scheduled messages that arrived early, late, or after cancellation. A message counts as late only if the cluster
// stayed healthy from the due time until Rules.Lateness had passed.
func checkSchedules(events []Event, l *Ledger) (found []Violation) {
	schedules := map[messageID]*schedule{}
	for _, e := range events {
		switch s := schedules[e.message()]; {
		case e.Type == Publish && e.Due != 0:
			schedules[e.message()] = &schedule{earliest: e.Due, latest: e.Due}
		case s == nil:
		case e.Type == Confirm:
			if m := l.messages[e.message()]; slices.ContainsFunc(m.queues, func(q string) bool { return l.rules[q].RelativeTimes }) {
				s.latest += e.At - m.sent
			}
			s.latest = max(s.latest, e.At)
		case e.Type == Cancel && e.Outcome == OK:
			s.canceled = true
		case e.Type == Reschedule && e.Outcome == OK:
			s.earliest, s.latest = e.Due, max(e.Due, e.At)
		case e.Type == Reschedule && e.Outcome == Unknown:
			s.earliest, s.latest = min(s.earliest, e.Due), max(s.latest, e.Due, e.At)
		}
	}
	healthy := healthyPeriods(events)
	seen := map[copyID]bool{}
	for _, e := range events {
		s := schedules[e.message()]
		if e.Type != Deliver || s == nil || seen[e.copy()] {
			continue
		}
		seen[e.copy()] = true
		switch limit := s.latest + l.rules[e.Queue].Lateness; {
		case s.canceled:
			found = append(found, violation(CancelIgnored, e, "%s delivered %s, which was canceled", e.Queue, e.message()))
		case e.At+clockResolution < s.earliest:
			found = append(found, violation(DeliveredEarly, e, "%s delivered %s %s before its time", e.Queue, e.message(), seconds(s.earliest-e.At)))
		case e.At > limit && l.messages[e.message()].confirmed && healthy.cover(s.latest, limit):
			found = append(found, violation(DeliveredLate, e, "%s delivered %s %s after its time", e.Queue, e.message(), seconds(e.At-s.latest)))
		}
	}
	return found
}
