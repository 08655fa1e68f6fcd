package history

import (
	"cmp"
	"slices"
	"testing"
	"time"
)

// featureCase is a test history and the kinds of violations expected in it.
type featureCase struct {
	name   string
	events []Event
	want   []Kind
}

func checkCases(t *testing.T, common []Event, cases []featureCase) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			history := slices.Concat(common, c.events, []Event{{At: at(100), Type: End}})
			slices.SortStableFunc(history, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
			found := Check(history)
			var kinds []Kind
			for _, v := range found {
				kinds = append(kinds, v.Kind)
			}
			slices.Sort(kinds)
			if !slices.Equal(slices.Compact(kinds), slices.Sorted(slices.Values(c.want))) {
				t.Errorf("Check = %+v, want %q", found, c.want)
			}
		})
	}
}

var finalCheckpoint = Event{At: at(90), Since: at(80), Type: Checkpoint, Final: true}

// stored returns a Deliver event for the given publish attempt of message 1.
func stored(t float64, queue string, attempt int64) Event {
	e := flagged(deliver(t, 1, 1))
	e.Queue, e.Attempt = queue, attempt
	return e
}

func TestDeduplication(t *testing.T) {
	checkCases(t, []Event{publish(1, 1, "q"), confirm(2, 1), finalCheckpoint}, []featureCase{
		{"one attempt is redelivered", []Event{stored(3, "q", 2), stored(4, "q", 2)}, nil},
		{"two attempts are stored", []Event{stored(3, "q", 1), stored(4, "q", 2)}, []Kind{StoredTwice}},
		{"every attempt is dropped", nil, []Kind{Lost}},
	})
}

func TestTransactions(t *testing.T) {
	commit := func(attempt int64, outcome Outcome) Event {
		return Event{At: at(2), Type: Commit, Client: "p", Seq: 1, Queues: []string{"a", "b"}, Attempt: attempt, Outcome: outcome}
	}
	checkCases(t, []Event{publish(1, 1, "a", "b"), confirm(1, 1), stored(3, "a", 1)}, []featureCase{
		{"a commit", []Event{commit(1, OK), stored(3, "b", 1)}, nil},
		{"an unknown outcome was a commit", []Event{commit(1, Unknown), stored(3, "b", 1)}, nil},
		{"other attempts left nothing", []Event{commit(2, Unknown), commit(3, Refused), commit(1, OK), stored(3, "b", 1)}, nil},
		{"one output is missing", []Event{commit(1, Unknown)}, []Kind{HalfCommit}},
		{"an input is processed twice", []Event{commit(1, Unknown), commit(2, OK), stored(3, "b", 1), stored(4, "a", 2), stored(4, "b", 2)}, []Kind{StoredTwice}},
		{"a refused transaction was committed", []Event{commit(1, Refused), stored(3, "b", 1)}, []Kind{WrongCommitResult}},
		{"commit-ok without a commit", []Event{commit(2, OK), commit(1, OK), stored(3, "b", 1)}, []Kind{WrongCommitResult}},
	})
}

func TestGroups(t *testing.T) {
	common := []Event{declare("q", Rules{Grouped: true})}
	for i, key := range []string{"a", "a", "b"} {
		e := publish(1, i+1, "q")
		e.Key = key
		common = append(common, e, confirm(1, i+1))
	}
	get := func(t float64, seq, subscription int) Event { return flagged(deliver(t, seq, subscription)) }
	serial := func(e Event) Event { e.Serial = true; return e }
	ack := func(t float64, seq, subscription int) Event {
		return Event{At: at(t), Type: Ack, Client: "p", Seq: seq, Queue: "q", Subscription: subscription}
	}
	checkCases(t, common, []featureCase{
		{"a key moves after its acknowledgement", []Event{get(2, 1, 1), ack(3, 1, 1), get(4, 2, 2), ack(5, 2, 2)}, nil},
		{"keys run in parallel", []Event{get(2, 3, 2), get(3, 1, 1), ack(4, 1, 1), ack(4, 3, 2)}, nil},
		{"an owner requeues one of two messages", []Event{get(2, 1, 1), get(2, 2, 1), get(3, 1, 1), ack(4, 2, 1), ack(5, 1, 1)}, nil},
		{"an evicted owner acknowledges late", []Event{get(2, 1, 1), get(2, 2, 1), get(7, 1, 2), get(7, 2, 2), ack(8, 1, 2), ack(8, 2, 2), ack(9, 1, 1), ack(9, 2, 1)}, nil},
		{"a later message comes first", []Event{get(2, 2, 1)}, []Kind{KeyReordered}},
		{"a later message overtakes a requeued one", []Event{serial(get(2, 1, 1)), serial(get(3, 2, 1))}, []Kind{KeyReordered}},
		{"a message with a lost acknowledgement comes late", []Event{get(2, 1, 1), ack(3, 1, 1), get(4, 2, 2), get(5, 1, 2)}, []Kind{KeyReordered}},
		{"a busy key goes to a second consumer", []Event{get(2, 1, 1), get(3, 2, 2), ack(4, 1, 1), ack(4, 2, 2)}, []Kind{KeyReordered, KeyShared}},
		{"a requeued message leaves the owner of its key", []Event{get(2, 1, 1), get(2, 2, 1), get(3, 1, 2), ack(4, 2, 1), ack(5, 1, 2)}, []Kind{KeyShared}},
	})
}

func TestScheduling(t *testing.T) {
	scheduled := publish(1, 1, "q")
	scheduled.Due = at(10)
	request := func(kind Type, outcome Outcome, due float64) Event {
		return Event{At: at(2), Type: kind, Client: "p", Seq: 1, Outcome: outcome, Due: at(due)}
	}
	common := []Event{declare("q", Rules{Lateness: time.Second}), {Type: Recovered}, scheduled, confirm(1, 1), checkpoint(3, 4), finalCheckpoint}
	checkCases(t, common, []featureCase{
		{"on time", []Event{deliver(10.5, 1, 1)}, nil},
		{"early", []Event{deliver(9.9, 1, 1)}, []Kind{DeliveredEarly}},
		{"late", []Event{deliver(11.1, 1, 1)}, []Kind{DeliveredLate}},
		{"late because of a fault", []Event{{At: at(10.5), Type: Fault}, deliver(20, 1, 1)}, nil},
		{"never", nil, []Kind{Lost}},
		{"stored twice", []Event{deliver(10, 1, 1), deliver(10, 1, 1)}, []Kind{Duplicate}},
		{"canceled", []Event{request(Cancel, OK, 0)}, nil},
		{"canceled and delivered", []Event{request(Cancel, OK, 0), deliver(10, 1, 1)}, []Kind{CancelIgnored}},
		{"perhaps canceled", []Event{request(Cancel, Unknown, 0)}, nil},
		{"perhaps canceled, and delivered", []Event{request(Cancel, Unknown, 0), deliver(10, 1, 1)}, nil},
		{"not found, and never delivered", []Event{request(Cancel, NotFound, 0)}, []Kind{Lost}},
		{"moved", []Event{request(Reschedule, OK, 5), deliver(5, 1, 1)}, nil},
		{"a later time is ignored", []Event{request(Reschedule, OK, 20), deliver(10, 1, 1)}, []Kind{DeliveredEarly}},
		{"an earlier time is ignored", []Event{request(Reschedule, OK, 5), deliver(10, 1, 1)}, []Kind{DeliveredLate}},
		{"perhaps moved", []Event{request(Reschedule, Unknown, 20), deliver(10, 1, 1)}, nil},
	})
}

func TestADelayBeginsWhenTheMessageIsStored(t *testing.T) {
	delayed := publish(1, 1, "q")
	delayed.Due = at(10)
	checkCases(t, []Event{declare("q", Rules{Lateness: time.Second, RelativeTimes: true}), {Type: Recovered}, delayed, confirm(4, 1)}, []featureCase{
		{"on time", []Event{deliver(13.5, 1, 1)}, nil},
		{"late", []Event{deliver(14.5, 1, 1)}, []Kind{DeliveredLate}},
	})
}

func TestFilteredStreams(t *testing.T) {
	common := []Event{declare("red", Rules{Stream: "s", Filtered: true}), publish(1, 1, "red"), publish(1, 2, "blue"), publish(1, 3, "red"), confirm(1, 1), confirm(1, 3),
		{At: at(1), Type: Unconfirmed, Client: "p", Seq: 2}, finalCheckpoint}
	checkCases(t, common, []featureCase{
		{"only the matching messages", []Event{read(2, "red", 1, 0), read(3, "red", 3, 2)}, nil},
		{"a message that does not match", []Event{read(2, "red", 1, 0), read(2, "red", 2, 1), read(3, "red", 3, 2)}, []Kind{Unexpected}},
		{"a matching message is skipped", []Event{read(3, "red", 3, 2)}, []Kind{Lost}},
		{"the offset goes back", []Event{read(2, "red", 3, 2), read(3, "red", 1, 0)}, []Kind{StreamOffset}},
	})
}

func TestBrowsing(t *testing.T) {
	browse := func(t float64, seq, subscription int) Event {
		e := deliver(t, seq, subscription)
		e.Type = Browse
		return e
	}
	common := []Event{publish(1, 1, "q"), publish(1, 2, "q"), publish(1, 3, "q"), confirm(1, 1), confirm(1, 3), browse(2, 1, 1)}
	checkCases(t, common, []featureCase{
		{"two browsers see the same messages", []Event{browse(3, 2, 1), browse(4, 3, 1), browse(5, 1, 2), browse(6, 3, 2)}, nil},
		{"a browsed message is gone", []Event{browse(5, 3, 2)}, []Kind{BrowseSkipped}},
		{"a browser sees a message twice", []Event{browse(3, 1, 1)}, []Kind{BrowseSkipped}},
		{"a browser sees an unknown message", []Event{browse(3, 9, 1)}, []Kind{Unexpected}},
	})
}

func TestPauses(t *testing.T) {
	event := func(t float64, kind Type) Event { return Event{At: at(t), Type: kind, Queue: "q", Outcome: Unknown} }
	checkCases(t, []Event{publish(1, 1, "q"), event(5, QueuePaused), publish(6, 2, "q"), event(20, QueueResuming)}, []featureCase{
		{"a message was on its way", []Event{deliver(7, 1, 1)}, nil},
		{"a delivery after resuming", []Event{deliver(21, 2, 1)}, nil},
		{"a delivery during the pause", []Event{deliver(7, 2, 1)}, []Kind{PauseIgnored}},
		{"a fault ends the pause", []Event{event(7, Fault), event(9, Recovered), deliver(10, 2, 1)}, []Kind{PauseIgnored}},
		{"an earlier request to resume arrives late", []Event{event(2, QueueResumed), deliver(7, 2, 1)}, nil},
		{"that request was before a recovery", []Event{event(2, QueueResumed), event(3, Recovered), deliver(7, 2, 1)}, []Kind{PauseIgnored}},
	})
}

// confirmedEvery returns events that publish to q at a fixed interval, starting at second 10. Each message is confirmed immediately.
func confirmedEvery(interval float64, count int) (events []Event) {
	for i := range count {
		events = append(events, publish(10+interval*float64(i), i+1, "q"), confirm(10+interval*float64(i), i+1))
	}
	return events
}

func TestRateQuota(t *testing.T) {
	fault := Event{At: at(5), Type: Fault}
	checkCases(t, []Event{declare("q", Rules{Rate: 2, RateNodes: 2, Burst: 3}), {Type: Recovered}}, []featureCase{
		{"the rate", confirmedEvery(0.5, 20), nil},
		{"a burst", confirmedEvery(0, 3), nil},
		{"a larger burst", confirmedEvery(0, 4), []Kind{QuotaExceeded}},
		{"twice the rate", confirmedEvery(0.25, 20), []Kind{QuotaExceeded}},
		{"twice the rate during a fault", append(confirmedEvery(0.25, 20), fault), nil},
		{"four times the rate during a fault", append(confirmedEvery(0.125, 20), fault), []Kind{QuotaExceeded}},
	})
}

func TestStorageQuota(t *testing.T) {
	checkCases(t, []Event{declare("q", Rules{Deferred: true, Capacity: 2}), {Type: Recovered}}, []featureCase{
		{"a publisher is blocked", append(confirmedEvery(1, 2), publish(12, 3, "q"), checkpoint(20, 21)), nil},
		{"a publisher stays blocked after the drain", []Event{publish(12, 3, "q"), finalCheckpoint}, []Kind{Stuck}},
		{"a delivery frees space", append(confirmedEvery(1, 3), deliver(11.5, 1, 1)), nil},
		{"one message too many", confirmedEvery(1, 3), []Kind{QuotaExceeded}},
		{"one message too many during a fault", append(confirmedEvery(1, 3), Event{At: at(11.5), Type: Fault}), nil},
	})
}
