package history

import (
	"slices"
	"testing"
)

// streamHistory builds a history of the streams workload, with one event per second.
type streamHistory struct{ events []Event }

func (h *streamHistory) add(events ...Event) {
	for _, e := range events {
		e.At = at(float64(len(h.events) + 1))
		e.Since = e.At - 1
		h.events = append(h.events, e)
	}
}

func sendTo(stream, client string, seq int, outcome Type) []Event {
	return []Event{{Type: Publish, Client: client, Seq: seq, Queues: []string{stream}}, {Type: outcome, Client: client, Seq: seq}}
}

func subscribeTo(stream, reader string, id int, from Position, value int64) Event {
	return Event{Type: StreamSubscribe, Target: stream, Queue: reader, Subscription: id, From: from, Offset: value, Timestamp: value}
}

func readBy(sub Event, offset int64, client string, seq int) Event {
	return Event{Type: StreamRead, Target: sub.Target, Queue: sub.Queue, Subscription: sub.Subscription, Offset: offset, Client: client, Seq: seq}
}

func stamped(e Event, timestamp int64) Event { e.Timestamp = timestamp; return e }

func audited(stream string, first, count int) Event {
	return Event{Type: StreamAudit, Target: stream, Offset: int64(first), Count: count,
		Counts: &Counts{Stored: first + count, Held: count, Removed: first, Discarded: map[string]int{"retention": first}}}
}

type events = []Event

var (
	tailReader, trimmedReader = subscribeTo("s", "s", 1, FromFirst, 0), subscribeTo("r", "r", 2, FromFirst, 0)
	segmentNames              = []string{"1-1-1-2-99-00000000000000ab.stream", "1-2-3-3-99-00000000000000cd.stream"}
)

// streamCase is a continuation of the correct history. In that history, "s" has p#1 to p#3 at the times 10, 20 and 30. Retention has
// removed the first 2 of the 4 messages of "r".
type streamCase struct {
	name   string
	events events
	want   Kind // empty if the history is still correct
}

func checkStreamCases(t *testing.T, tests []streamCase) {
	correct := slices.Concat(
		events{
			{Type: StreamDeclare, Target: "s", Stream: &StreamRules{Named: []string{"p"}, DeadLetters: "dead", Filtered: "filtered", Pinned: "s", Group: "group"}},
			{Type: StreamDeclare, Target: "r", Stream: &StreamRules{Named: []string{"q"}, Keeps: 2}},
			{Type: Recovered}, tailReader, trimmedReader,
		},
		sendTo("s", "p", 1, Confirm), sendTo("s", "p", 2, Confirm), sendTo("s", "p", 3, Confirm),
		events{stamped(readBy(tailReader, 0, "p", 1), 10), stamped(readBy(tailReader, 1, "p", 2), 20), stamped(readBy(tailReader, 2, "p", 3), 30)},
		sendTo("r", "q", 1, Confirm), sendTo("r", "q", 2, Confirm), sendTo("r", "q", 3, Confirm), sendTo("r", "q", 4, Confirm),
		events{readBy(trimmedReader, 2, "q", 3), readBy(trimmedReader, 3, "q", 4), audited("s", 0, 3), audited("r", 2, 2)},
	)
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var h streamHistory
			h.add(slices.Concat(correct, test.events, listedFiles(segmentNames, segmentNames, segmentNames), events{{Type: Checkpoint, Final: true}, {Type: End}})...)
			found := Check(h.events)
			if (len(found) == 0) != (test.want == "") || slices.ContainsFunc(found, func(v Violation) bool { return v.Kind != test.want }) {
				t.Errorf("Check = %+v, want only %q", found, test.want)
			}
		})
	}
}

func listedFiles(nodes ...[]string) events { return events{{Type: StreamFiles, Files: nodes}} }

// replay reads offsets of the correct history.
func replay(reader string, id int, from Position, value int64, offsets ...int64) events {
	list := events{subscribeTo("s", reader, id, from, value)}
	for _, offset := range offsets {
		list = append(list, readBy(list[0], offset, "p", int(offset)+1))
	}
	return list
}

func with(base events, more ...Event) events { return slices.Concat(base, more) }

func sendTwo(client string, outcome Type) events {
	return slices.Concat(sendTo("s", client, 1, outcome), sendTo("s", client, 2, Confirm))
}

func TestStreamChecksOfPublishers(t *testing.T) {
	other := subscribeTo("s", "other", 3, FromFirst, 0)
	swapped := func(client string) events {
		return events{readBy(tailReader, 3, client, 2), readBy(tailReader, 4, client, 1)}
	}
	sequence := func(id int) events { return events{{Type: StreamSequence, Target: "s", Client: "p", Seq: id}} }
	commit := func(outcome Outcome, streams ...string) events {
		return with(sendTo("s", "tx", 1, Unconfirmed), Event{Type: StreamCommit, Client: "tx", Seq: 1, Queues: streams, Outcome: outcome},
			readBy(tailReader, 3, "tx", 1))
	}
	checkStreamCases(t, []streamCase{
		{"nothing is wrong", nil, ""},
		{"a confirmed message is not read", sendTo("s", "p", 4, Confirm), Lost},
		{"an unconfirmed message is not read", sendTo("s", "u", 1, Unconfirmed), ""},
		{"only a replay gets a message", with(sendTo("s", "p", 4, Confirm), replay("other", 3, FromOffset, 3, 3)...), Lost},
		{"a message of another stream", events{readBy(tailReader, 3, "q", 1)}, Unexpected},
		{"an offset changes its message", events{other, readBy(other, 0, "p", 2)}, StreamOffset},
		{"an offset changes its time", events{other, stamped(readBy(other, 0, "p", 1), 11)}, StreamOffset},

		{"a resend is stored again", events{readBy(tailReader, 3, "p", 3)}, StoredTwice},
		{"a dead letter is stored again", with(sendTo("s", "dead", 1, Confirm), readBy(tailReader, 3, "dead", 1), readBy(tailReader, 4, "dead", 1)), ""},
		{"confirmed messages are swapped", with(sendTwo("u", Confirm), swapped("u")...), Reordered},
		{"an unconfirmed message is overtaken", with(sendTwo("u", Unconfirmed), swapped("u")...), ""},
		{"the stored publishing ID", sequence(3), ""},
		{"a publishing ID that is too low", sequence(2), WrongTracking},
		{"a publishing ID that was not sent", sequence(4), WrongTracking},
		{"a transaction with an unknown outcome", commit(Unknown, "s"), ""},
		{"a transaction reaches one of two streams", commit(Unknown, "s", "r"), HalfCommit},
		{"a rollback is stored", commit(Refused, "s"), WrongCommitResult},
	})
}

func TestStreamChecksOfReaders(t *testing.T) {
	next := subscribeTo("s", "other", 3, FromNext, 0)
	first, second := replay("group", 3, FromOffset, 0, 0, 1), replay("group", 4, FromOffset, 0, 0)
	checkStreamCases(t, []streamCase{
		{"a reader skips an offset", replay("other", 3, FromFirst, 0, 0, 2), StreamOffset},
		{"a filter skips an offset", replay("filtered", 3, FromFirst, 0, 0, 2), ""},
		{"a filter repeats an offset", replay("filtered", 3, FromFirst, 0, 1, 1), StreamOffset},
		{"first is not the oldest message", replay("other", 3, FromFirst, 0, 1), StreamOffset},
		{"a start at an offset", replay("other", 3, FromOffset, 1, 1, 2), ""},
		{"a start after the offset", replay("other", 3, FromOffset, 1, 2), StreamOffset},
		{"a start at a time", replay("other", 3, FromTime, 20, 1), ""},
		{"a start before the time", replay("other", 3, FromTime, 20, 0), StreamOffset},
		{"a start after the time", replay("other", 3, FromTime, 20, 2), StreamOffset},
		{"next gets a new message", slices.Concat(events{next}, sendTo("s", "u", 1, Unconfirmed), events{readBy(next, 3, "u", 1)}), ""},
		{"next gets an old message", replay("other", 3, FromNext, 0, 2), StreamOffset},
		{"next skips a new message", slices.Concat(events{next}, sendTwo("u", Confirm),
			events{readBy(tailReader, 3, "u", 1), readBy(tailReader, 4, "u", 2), readBy(next, 4, "u", 2)}), StreamOffset},
		{"a named consumer repeats", with(replay("named", 3, FromStored, 0, 0, 1), replay("named", 4, FromStored, 0, 1)...), ""},
		{"a named consumer skips", with(replay("named", 3, FromStored, 0, 0), replay("named", 4, FromStored, 0, 2)...), StreamOffset},

		{"a member takes over", with(first, second...), ""},
		{"two members are active", slices.Concat(first[:2], second, first[2:]), TwoActive},
		{"a fault delays a member's chunk", slices.Concat(first[:2], events{{Type: Fault}}, second, first[2:]), ""},
	})
}

func TestStreamChecksOfStoredOffsets(t *testing.T) {
	store := func(reader string, offset int64) Event {
		return Event{Type: StreamStore, Target: "s", Queue: reader, Offset: offset}
	}
	query := func(reader string, offset int64) Event {
		return Event{Type: StreamQuery, Target: "s", Queue: reader, Offset: offset}
	}
	checkStreamCases(t, []streamCase{
		{"a stored offset rises", events{query("s", -1), store("s", 1), store("s", 2), query("s", 1), query("s", 2)}, ""},
		{"an offset that was not stored", events{store("s", 1), query("s", 2)}, WrongTracking},
		{"a stored offset goes back", events{store("s", 1), store("s", 2), query("s", 2), query("s", 1)}, WrongTracking},
		{"a stored offset disappears", events{store("s", 1), query("s", 1), query("s", -1)}, WrongTracking},
		{"a late store of a moving reader", events{store("named", 1), store("named", 2), query("named", 2), query("named", 1)}, ""},
		{"the last offset is never stored", events{store("s", 1), {Type: StreamQuery, Target: "s", Queue: "s", Offset: 1, Final: true}}, Stuck},
	})
}

func TestStreamChecksOfRetentionAndFiles(t *testing.T) {
	late, names := subscribeTo("r", "other", 3, FromFirst, 0), segmentNames
	wrongLedger := audited("s", 0, 3)
	wrongLedger.Counts.Stored++
	checkStreamCases(t, []streamCase{
		{"retention removes too much", events{late, readBy(late, 3, "q", 4)}, StreamOffset},
		{"retention shifts the offsets", with(sendTo("r", "q", 5, Confirm), with(sendTo("r", "q", 6, Confirm), readBy(trimmedReader, 4, "q", 6))...), StreamOffset},
		{"too few messages are left", events{audited("r", 3, 1)}, Lost},
		{"a stream without retention loses its start", events{audited("s", 1, 2)}, Lost},
		{"a stream loses its end", events{audited("s", 0, 2)}, Lost},
		{"retention has removed nothing", events{audited("r", 0, 4)}, Incomplete},
		{"the ledger does not add up", events{wrongLedger}, WrongLedger},

		{"a replica lacks a file", listedFiles(names, names, names[:1]), WrongFiles},
		{"a temporary file is left", listedFiles(names, names, append([]string{"1.tmp"}, names...)), WrongFiles},
		{"no file was written", listedFiles(nil, nil, nil), Incomplete},
		{"no file was deleted", listedFiles(names[:1], names[:1], names[:1]), Incomplete},
	})
}

func TestStreamsMustBeAudited(t *testing.T) {
	found := Check([]Event{{Type: StreamDeclare, Target: "s", Stream: &StreamRules{}}, {Type: End}})
	if len(found) != 2 || found[0].Kind != Incomplete || found[1].Kind != Incomplete {
		t.Errorf("Check = %+v, want that the stream was not audited and that the files were not listed", found)
	}
}
