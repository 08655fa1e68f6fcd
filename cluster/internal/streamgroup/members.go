package streamgroup

import (
	"cmp"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
)

// Members holds the members that one node has in one queue group. The zero value is empty. It is not safe for concurrent use.
type Members struct {
	list []*Local // by ascending ID

	number   uint64 // of the latest report
	sent     time.Time
	reported []*Local // the members in the latest report
	soon     bool
}

// Local is a member on this node.
type Local struct {
	member   Member
	leaseEnd time.Time
	leaving  bool
}

// EventKind says what has happened to a member.
type EventKind uint8

// The kinds of events.
const (
	Admitted    EventKind = iota
	Conflicted            // see Conflict; the member has been removed
	Overflowed            // see Full; the member has been removed
	Activated             // the member must start delivering
	Renewed               // the member's lease had ended, and is valid again
	Deactivated           // the member must stop delivering, and then call Release
)

// Event is a change in a member.
type Event struct {
	ID   uint64
	Kind EventKind
}

// Len returns the number of members.
func (ms *Members) Len() int { return len(ms.list) }

// Add adds a member, whose ID must be above all earlier ones. It returns nil if there are already MaxNodeMembers.
func (ms *Members) Add(m Member) *Local {
	if len(ms.list) >= MaxNodeMembers {
		return nil
	}
	m.State = Joining
	l := &Local{member: m}
	ms.list = append(ms.list, l)
	return l
}

// Remove removes a member, if it is still present.
func (ms *Members) Remove(l *Local) {
	l.Stop()
	i, found := slices.BinarySearchFunc(ms.list, l.member.ID, func(l *Local, id uint64) int { return cmp.Compare(l.member.ID, id) })
	if found {
		ms.list = slices.Delete(ms.list, i, i+1)
	}
}

// Report builds the next report. Responses to earlier reports are ignored from now on.
func (ms *Members) Report(now time.Time, number uint64) Report {
	ms.number, ms.sent, ms.reported = number, now, slices.Clone(ms.list)
	r := Report{Number: number, Members: make([]Member, len(ms.list))}
	for i, l := range ms.list {
		r.Members[i] = l.member
		if l.member.State == Active {
			r.Members[i].LeaseLeft = l.leaseLeft(now)
		}
	}
	return r
}

// Apply handles the response to a report.
func (ms *Members) Apply(now time.Time, number uint64, decisions []Decision) (events []Event) {
	if number != ms.number || len(decisions) != len(ms.reported) {
		return nil
	}
	reported := ms.reported
	ms.reported, ms.soon = nil, false
	for i, l := range reported {
		d := decisions[i]
		ms.soon = ms.soon || d.Verdict == Next || d.Verdict == Keep
		switch {
		case l.leaving:
		case d.Verdict == Conflict:
			ms.Remove(l)
			events = append(events, Event{l.member.ID, Conflicted})
		case d.Verdict == Full:
			ms.Remove(l)
			events = append(events, Event{l.member.ID, Overflowed})
		default:
			events = l.apply(events, now, ms.sent, d)
		}
	}
	return events
}

// Resign deactivates the members that have long been without a lease. Their clients would otherwise not learn of a network partition.
func (ms *Members) Resign(now time.Time) (events []Event) {
	for _, l := range ms.list {
		if l.member.State == Active && l.leaseLeft(now) <= -resignAfter {
			l.member.State = Deactivating
			events = append(events, Event{l.member.ID, Deactivated})
		}
	}
	return events
}

// Interval returns how long the next report may wait, unless a member changes.
func (ms *Members) Interval() time.Duration {
	if ms.soon {
		return handoverInterval
	}
	return ReportInterval
}

func (l *Local) apply(events []Event, now, sent time.Time, d Decision) []Event {
	m := &l.member
	m.Since = d.Since
	if m.State == Joining {
		m.State = Waiting
		events = append(events, Event{m.ID, Admitted})
	}
	leaseEnd := sent.Add(leader.LeaseDuration)
	switch {
	case d.Verdict == Grant && m.State == Waiting && now.Before(leaseEnd): // after a late grant, another member may be active already
		m.State, l.leaseEnd = Active, leaseEnd
		events = append(events, Event{m.ID, Activated})
	case d.Verdict == Grant && m.State == Active:
		if !l.MayDeliver(now) {
			events = append(events, Event{m.ID, Renewed})
		}
		l.leaseEnd = leaseEnd
	case (d.Verdict == Wait || d.Verdict == Next) && m.State == Active:
		m.State = Deactivating
		events = append(events, Event{m.ID, Deactivated})
	}
	return events
}

// leaseLeft checks the wall clock too, because the monotonic clock stops while a machine is suspended.
func (l *Local) leaseLeft(now time.Time) time.Duration {
	return min(l.leaseEnd.Sub(now), time.Duration(l.leaseEnd.UnixNano()-now.UnixNano()))
}

// MayDeliver reports whether the member is certain to be the only one of its group that delivers.
func (l *Local) MayDeliver(now time.Time) bool {
	return l.member.State == Active && l.leaseLeft(now) > 0
}

// Release completes a deactivation, so that another member can become active.
func (l *Local) Release() {
	if l.member.State == Deactivating && !l.leaving {
		l.member.State = Waiting
	}
}

// Stop ends the member's deliveries and events. A member that was active holds up its successor until it is removed.
func (l *Local) Stop() {
	l.leaving = true
	if l.member.State == Active {
		l.member.State = Deactivating
	}
}
