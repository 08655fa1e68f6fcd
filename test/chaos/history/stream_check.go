package history

import (
	"maps"
	"slices"
)

// stream holds the history of one stream of the streams workload.
type stream struct {
	StreamRules
	declared Event
	name     string
	ledger   *Ledger
	events   []Event

	content map[int64]Event       // the first read of each offset
	offsets map[messageID][]int64 // the offsets of each message
}

// checkStreamWorkload checks the streams workload. Ledger.Overdue checks that its readers get each confirmed message in time.
func checkStreamWorkload(events []Event, l *Ledger) (found []Violation) {
	streams := map[string]*stream{}
	for _, e := range events {
		if e.Type == StreamDeclare {
			streams[e.Target] = &stream{StreamRules: *e.Stream, declared: e, name: e.Target, ledger: l, content: map[int64]Event{}, offsets: map[messageID][]int64{}}
		} else if s := streams[e.Target]; s != nil {
			s.events = append(s.events, e)
		}
	}
	healthy := healthyPeriods(events)
	for _, s := range streams {
		found = append(found, s.collectContent()...)
		found = slices.Concat(found, s.checkPublishers(), s.checkSequences(), s.checkSubscriptions(), s.checkGroup(healthy), s.checkStoredOffsets(), s.checkAudits())
	}
	return slices.Concat(found, checkStreamCommits(events, streams), checkStreamFiles(events, len(streams) > 0))
}

// collectContent fills in the stream's content, and finds offsets that had two meanings.
func (s *stream) collectContent() (found []Violation) {
	for _, e := range s.events {
		if e.Type != StreamRead {
			continue
		}
		earlier, ok := s.content[e.Offset]
		switch m := s.ledger.messages[e.message()]; {
		case m == nil || !slices.Contains(m.queues, s.name):
			found = append(found, violation(Unexpected, e, "%s read %s, which was not published to %s", e.Queue, e.message(), s.name))
		case !ok:
			s.content[e.Offset] = e
			s.offsets[e.message()] = append(s.offsets[e.message()], e.Offset)
		case earlier.message() != e.message():
			found = append(found, violation(StreamOffset, e, "%s read %s at offset %d through n%d, where %s read %s through n%d",
				e.Queue, e.message(), e.Offset, e.Node, earlier.Queue, earlier.message(), earlier.Node))
		case earlier.Timestamp == 0:
			earlier.Timestamp = e.Timestamp
			s.content[e.Offset] = earlier
		case e.Timestamp != 0 && e.Timestamp != earlier.Timestamp:
			found = append(found, violation(StreamOffset, e, "the time of offset %d in %s changed from %d to %d", e.Offset, s.name, earlier.Timestamp, e.Timestamp))
		}
	}
	return found
}

// checkPublishers checks that each publisher's messages are stored once and in order. An unnamed publisher's unconfirmed message may be
// stored after it has reconnected, so its order is not checked.
//
// Dead letters are exempt, because they arrive at least once.
func (s *stream) checkPublishers() (found []Violation) {
	highest := map[string]int{}
	for _, offset := range slices.Sorted(maps.Keys(s.content)) {
		e := s.content[offset]
		switch first := slices.Min(s.offsets[e.message()]); {
		case e.Client == s.DeadLetters:
		case first != offset:
			found = append(found, violation(StoredTwice, e, "%s stored %s at offsets %d and %d", s.name, e.message(), first, offset))
		case s.Keeps > 0 && offset != int64(e.Seq-1):
			found = append(found, violation(StreamOffset, e, "%s has %s at offset %d instead of %d", s.name, e.message(), offset, e.Seq-1))
		case !s.ledger.messages[e.message()].confirmed && !slices.Contains(s.Named, e.Client):
		case e.Seq < highest[e.Client]:
			found = append(found, violation(Reordered, e, "%s stored %s at offset %d, after message %d", s.name, e.message(), offset, highest[e.Client]))
		default:
			highest[e.Client] = e.Seq
		}
	}
	return found
}

// checkSequences checks that a named publisher's queried ID covers all earlier confirms, and only messages that it has sent. The publisher
// records a Confirm for the messages that the ID covers, so an ID that is too high also causes a loss.
func (s *stream) checkSequences() (found []Violation) {
	for _, e := range s.events {
		if e.Type != StreamSequence {
			continue
		}
		m, next := s.ledger.messages[e.message()], s.ledger.messages[messageID{e.Client, e.Seq + 1}]
		if e.Seq > 0 && (m == nil || m.sent > e.At) {
			found = append(found, violation(WrongTracking, e, "n%d reports the publishing ID %s, which was not sent", e.Node, e.message()))
		}
		if next != nil && next.confirmed && next.confirmedAt < e.Since {
			found = append(found, violation(WrongTracking, e, "n%d reports the publishing ID %s, but the next one was confirmed", e.Node, e.message()))
		}
	}
	return found
}

// checkStreamCommits checks that a transaction reaches all of its streams or none, in agreement with its response.
func checkStreamCommits(events []Event, streams map[string]*stream) (found []Violation) {
	for _, e := range events {
		if e.Type != StreamCommit {
			continue
		}
		reached := slices.DeleteFunc(slices.Clone(e.Queues), func(name string) bool { return len(streams[name].offsets[e.message()]) == 0 })
		switch {
		case len(reached) == 0:
		case e.Outcome == Refused:
			found = append(found, violation(WrongCommitResult, e, "the transaction for %s was not committed (%s), but reached %v", e.message(), e.Detail, reached))
		case len(reached) < len(e.Queues):
			found = append(found, violation(HalfCommit, e, "the transaction for %s reached only %v of %v", e.message(), reached, e.Queues))
		}
	}
	return found
}

// checkAudits compares the stream's final bounds with its ledger and with everything that was read or confirmed.
func (s *stream) checkAudits() (found []Violation) {
	audited := false
	var lastRead int64
	for _, e := range s.events {
		if e.Type == StreamRead {
			lastRead = max(lastRead, e.Offset)
		}
		if e.Type != StreamAudit {
			continue
		}
		audited = true
		c := e.Counts
		if c.Held != e.Count || c.Stored != c.Held+c.Removed || c.Removed != sum(c.Discarded) || int64(c.Removed) > e.Offset {
			found = append(found, violation(WrongLedger, e, "%s has %d messages from offset %d, but its ledger is %+v", s.name, e.Count, e.Offset, *c))
		}
		switch {
		case e.Count == 0 || (s.Keeps > 0 && e.Offset == 0):
			found = append(found, violation(Incomplete, e, "%s is empty, or its retention has removed nothing", s.name))
		case e.Offset > 0 && (s.Keeps == 0 || e.Count < s.Keeps), e.Offset+int64(e.Count) <= lastRead:
			found = append(found, violation(Lost, e, "%s has only %d messages from offset %d, and offset %d was read", s.name, e.Count, e.Offset, lastRead))
		}
	}
	if !audited {
		found = append(found, violation(Incomplete, s.declared, "%s was not audited", s.name))
	}
	return found
}
