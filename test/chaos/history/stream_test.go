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

func TestStreamChecks(t *testing.T) {
	type events = []Event
	tail, trimmed := subscribeTo("s", "s", 1, FromFirst, 0), subscribeTo("r", "r", 2, FromFirst, 0)
	// In the correct history, "s" has p#1 to p#3 at the times 10, 20 and 30. Retention has removed the first 2 of the 4 messages of "r".
	correct := slices.Concat(
		events{
			{Type: StreamDeclare, Target: "s", Stream: &StreamRules{Named: []string{"p"}, DeadLetters: "dead", Filtered: "filtered", Pinned: "s", Group: "group"}},
			{Type: StreamDeclare, Target: "r", Stream: &StreamRules{Named: []string{"q"}, Keeps: 2}},
			{Type: Recovered}, tail, trimmed,
		},
		sendTo("s", "p", 1, Confirm), sendTo("s", "p", 2, Confirm), sendTo("s", "p", 3, Confirm),
		events{stamped(readBy(tail, 0, "p", 1), 10), stamped(readBy(tail, 1, "p", 2), 20), stamped(readBy(tail, 2, "p", 3), 30)},
		sendTo("r", "q", 1, Confirm), sendTo("r", "q", 2, Confirm), sendTo("r", "q", 3, Confirm), sendTo("r", "q", 4, Confirm),
		events{readBy(trimmed, 2, "q", 3), readBy(trimmed, 3, "q", 4), audited("s", 0, 3), audited("r", 2, 2)},
	)
	names := []string{"1-1-1-2-99-00000000000000ab.stream", "1-2-3-3-99-00000000000000cd.stream"}
	files := func(nodes ...[]string) events { return events{{Type: StreamFiles, Files: nodes}} }

	// replay reads offsets of the correct history.
	replay := func(reader string, id int, from Position, value int64, offsets ...int64) events {
		list := events{subscribeTo("s", reader, id, from, value)}
		for _, offset := range offsets {
			list = append(list, readBy(list[0], offset, "p", int(offset)+1))
		}
		return list
	}
	other, late := subscribeTo("s", "other", 3, FromFirst, 0), subscribeTo("r", "other", 3, FromFirst, 0)
	next := subscribeTo("s", "other", 3, FromNext, 0)
	with := func(base events, more ...Event) events { return slices.Concat(base, more) }
	two := func(client string, outcome Type) events {
		return slices.Concat(sendTo("s", client, 1, outcome), sendTo("s", client, 2, Confirm))
	}
	swapped := func(client string) events { return events{readBy(tail, 3, client, 2), readBy(tail, 4, client, 1)} }
	store := func(reader string, offset int64) Event {
		return Event{Type: StreamStore, Target: "s", Queue: reader, Offset: offset}
	}
	query := func(reader string, offset int64) Event {
		return Event{Type: StreamQuery, Target: "s", Queue: reader, Offset: offset}
	}
	sequence := func(id int) events { return events{{Type: StreamSequence, Target: "s", Client: "p", Seq: id}} }
	commit := func(outcome Outcome, streams ...string) events {
		return with(sendTo("s", "tx", 1, Unconfirmed), Event{Type: StreamCommit, Client: "tx", Seq: 1, Queues: streams, Outcome: outcome}, readBy(tail, 3, "tx", 1))
	}
	first, second := replay("group", 3, FromOffset, 0, 0, 1), replay("group", 4, FromOffset, 0, 0)
	wrongLedger := audited("s", 0, 3)
	wrongLedger.Counts.Stored++

	tests := []struct {
		name   string
		events events // follow the correct history
		want   Kind   // empty if the history is still correct
	}{
		{"nothing is wrong", nil, ""},
		{"a confirmed message is not read", sendTo("s", "p", 4, Confirm), Lost},
		{"an unconfirmed message is not read", sendTo("s", "u", 1, Unconfirmed), ""},
		{"only a replay gets a message", with(sendTo("s", "p", 4, Confirm), replay("other", 3, FromOffset, 3, 3)...), Lost},
		{"a message of another stream", events{readBy(tail, 3, "q", 1)}, Unexpected},
		{"an offset changes its message", events{other, readBy(other, 0, "p", 2)}, StreamOffset},
		{"an offset changes its time", events{other, stamped(readBy(other, 0, "p", 1), 11)}, StreamOffset},

		{"a resend is stored again", events{readBy(tail, 3, "p", 3)}, StoredTwice},
		{"a dead letter is stored again", with(sendTo("s", "dead", 1, Confirm), readBy(tail, 3, "dead", 1), readBy(tail, 4, "dead", 1)), ""},
		{"confirmed messages are swapped", with(two("u", Confirm), swapped("u")...), Reordered},
		{"an unconfirmed message is overtaken", with(two("u", Unconfirmed), swapped("u")...), ""},
		{"the stored publishing ID", sequence(3), ""},
		{"a publishing ID that is too low", sequence(2), WrongTracking},
		{"a publishing ID that was not sent", sequence(4), WrongTracking},
		{"a transaction with an unknown outcome", commit(Unknown, "s"), ""},
		{"a transaction reaches one of two streams", commit(Unknown, "s", "r"), HalfCommit},
		{"a rollback is stored", commit(Refused, "s"), WrongCommitResult},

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
		{"next skips a new message", slices.Concat(events{next}, two("u", Confirm),
			events{readBy(tail, 3, "u", 1), readBy(tail, 4, "u", 2), readBy(next, 4, "u", 2)}), StreamOffset},
		{"a named consumer repeats", with(replay("named", 3, FromStored, 0, 0, 1), replay("named", 4, FromStored, 0, 1)...), ""},
		{"a named consumer skips", with(replay("named", 3, FromStored, 0, 0), replay("named", 4, FromStored, 0, 2)...), StreamOffset},

		{"retention removes too much", events{late, readBy(late, 3, "q", 4)}, StreamOffset},
		{"retention shifts the offsets", with(sendTo("r", "q", 5, Confirm), with(sendTo("r", "q", 6, Confirm), readBy(trimmed, 4, "q", 6))...), StreamOffset},
		{"too few messages are left", events{audited("r", 3, 1)}, Lost},
		{"a stream without retention loses its start", events{audited("s", 1, 2)}, Lost},
		{"a stream loses its end", events{audited("s", 0, 2)}, Lost},
		{"retention has removed nothing", events{audited("r", 0, 4)}, Incomplete},
		{"the ledger does not add up", events{wrongLedger}, WrongLedger},

		{"a stored offset rises", events{query("s", -1), store("s", 1), store("s", 2), query("s", 1), query("s", 2)}, ""},
		{"an offset that was not stored", events{store("s", 1), query("s", 2)}, WrongTracking},
		{"a stored offset goes back", events{store("s", 1), store("s", 2), query("s", 2), query("s", 1)}, WrongTracking},
		{"a stored offset disappears", events{store("s", 1), query("s", 1), query("s", -1)}, WrongTracking},
		{"a late store of a moving reader", events{store("named", 1), store("named", 2), query("named", 2), query("named", 1)}, ""},
		{"the last offset is never stored", events{store("s", 1), {Type: StreamQuery, Target: "s", Queue: "s", Offset: 1, Final: true}}, Stuck},

		{"a member takes over", with(first, second...), ""},
		{"two members are active", slices.Concat(first[:2], second, first[2:]), TwoActive},
		{"a fault delays a member's chunk", slices.Concat(first[:2], events{{Type: Fault}}, second, first[2:]), ""},

		{"a replica lacks a file", files(names, names, names[:1]), WrongFiles},
		{"a temporary file is left", files(names, names, append([]string{"1.tmp"}, names...)), WrongFiles},
		{"no file was written", files(nil, nil, nil), Incomplete},
		{"no file was deleted", files(names[:1], names[:1], names[:1]), Incomplete},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var h streamHistory
			h.add(slices.Concat(correct, test.events, files(names, names, names), events{{Type: Checkpoint, Final: true}, {Type: End}})...)
			found := Check(h.events)
			if (len(found) == 0) != (test.want == "") || slices.ContainsFunc(found, func(v Violation) bool { return v.Kind != test.want }) {
				t.Errorf("Check = %+v, want only %q", found, test.want)
			}
		})
	}
}

func TestStreamsMustBeAudited(t *testing.T) {
	found := Check([]Event{{Type: StreamDeclare, Target: "s", Stream: &StreamRules{}}, {Type: End}})
	if len(found) != 2 || found[0].Kind != Incomplete || found[1].Kind != Incomplete {
		t.Errorf("Check = %+v, want that the stream was not audited and that the files were not listed", found)
	}
}
