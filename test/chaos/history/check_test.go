package history

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

func at(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func declare(queue string, r Rules) Event { return Event{Type: Declare, Queue: queue, Rules: &r} }

func publish(t float64, seq int, queues ...string) Event {
	return Event{At: at(t), Type: Publish, Client: "p", Seq: seq, Node: 1, Queues: queues}
}

func confirm(t float64, seq int) Event { return Event{At: at(t), Type: Confirm, Client: "p", Seq: seq} }

// deliver returns a Deliver event for queue q. The subscription number also serves as the node number.
func deliver(t float64, seq, subscription int) Event {
	return Event{At: at(t), Type: Deliver, Client: "p", Seq: seq, Queue: "q", Subscription: subscription, Node: subscription}
}

func flagged(e Event) Event { e.Redelivered = true; return e }

func read(t float64, reader string, seq int, offset int64) Event {
	e := deliver(t, seq, 1)
	e.Queue, e.Offset = reader, offset
	return e
}

func checkpoint(since, t float64) Event { return Event{At: at(t), Type: Checkpoint, Since: at(since)} }

func operation(began, t float64, verb Verb, variant int, outcome Outcome) Event {
	return Event{At: at(t), Since: at(began), Type: Metadata, Operation: &Operation{Object: "o", Verb: verb, Variant: variant, Outcome: outcome}}
}

func TestCheck(t *testing.T) {
	type events = []Event
	one := events{publish(1, 1, "q"), confirm(1, 1)}
	three := events{publish(1, 1, "q"), publish(1, 2, "q"), publish(1, 3, "q"), confirm(1, 1), confirm(1, 2), confirm(1, 3)}
	with := func(base events, more ...Event) events { return slices.Concat(base, more) }
	ordered, steady := declare("q", Rules{Ordered: true}), Event{Type: Publisher, Client: "p", Node: 1}
	drained := Event{At: at(90), Since: at(80), Type: Checkpoint, Final: true}
	stream := events{declare("a", Rules{Stream: "s"}), declare("b", Rules{Stream: "s"}), publish(1, 1, "a", "b"), publish(1, 2, "a", "b")}
	singleActive := with(three, declare("q", Rules{SingleActive: true}), Event{At: at(0.5), Type: Recovered})
	queueLost := Event{At: at(20), Type: QueueLost, Queue: "q", Node: 1}
	flow := declare("q", Rules{Flow: true, Measured: true})
	limited := events{flow, {At: at(0.5), Type: Fault, Limit: 2 * time.Second}, {At: at(1.5), Type: Heal}}
	late := events{flow, publish(1, 1, "q"), deliver(1, 1, 1), publish(20, 2, "q"), publish(20, 3, "q"), confirm(20, 2), deliver(21, 3, 1), flagged(deliver(22, 2, 1))}
	untimed := events{{Type: Start, Untimed: true}}
	alternating := with(singleActive, deliver(2, 1, 1), deliver(3, 2, 2), deliver(4, 3, 1))
	digests := func(final bool, index, hash uint64) Event {
		return Event{Type: Digests, Final: final, Replicas: []Replica{{1, 7, 5, 99}, {2, 7, index, hash}, {2, 8, 5, 1}}}
	}

	tests := []struct {
		name   string
		events events
		want   Kind // empty if the history is correct
	}{
		{"a delivered message", with(one, deliver(2, 1, 1), drained), ""},
		{"a delivery before the confirm", events{publish(1, 1, "q"), deliver(2, 1, 1), confirm(3, 1), drained}, ""},
		{"a confirmed message never arrives", with(one, drained), Lost},
		{"a message reaches only the older binding", events{publish(1, 1, "q", "new"), confirm(1, 1), deliver(2, 1, 1), drained}, Lost},
		{"an unconfirmed message never arrives", events{publish(1, 1, "q"), {At: at(2), Type: Unconfirmed, Client: "p", Seq: 1}, drained}, ""},
		{"a publish is never answered", events{publish(1, 1, "q"), drained}, Stuck},
		{"a message arrives after its checkpoint", with(one, checkpoint(2, 62), deliver(70, 1, 1), drained), Stuck},
		{"a message stays in its queue", with(one, drained, Event{At: at(91), Type: Depth, Queue: "q", Count: 1}), Stuck},
		{"a backlog waits for the drain", with(one, declare("q", Rules{Deferred: true}), checkpoint(2, 3), deliver(85, 1, 1), drained), ""},
		{"a backlog is missing at the drain", with(one, declare("q", Rules{Deferred: true}), drained), Lost},
		{"a publisher makes progress", with(one, steady, deliver(2, 1, 1), checkpoint(0.5, 3)), ""},
		{"a publisher gets no new confirm", with(one, steady, deliver(2, 1, 1), checkpoint(3, 63)), Stuck},
		{"a queue stops delivering", with(one, steady, checkpoint(0.5, 60)), Stuck},
		{"a queue stops while another node is down", events{steady, {At: at(63), Since: at(3), Type: Checkpoint, Nodes: []int{2}}}, Stuck},
		{"a publisher stops while its own node is down", events{steady, {At: at(63), Since: at(3), Type: Checkpoint, Nodes: []int{1}}}, ""},

		{"a flagged duplicate", with(one, deliver(2, 1, 1), flagged(deliver(9, 1, 2))), ""},
		{"two unflagged deliveries", with(one, deliver(2, 1, 1), deliver(2, 1, 2)), Duplicate},
		{"the original waits in a socket buffer", with(one, flagged(deliver(2, 1, 1)), deliver(3, 1, 2)), ""},
		{"a subscription overtakes itself", with(one, flagged(deliver(2, 1, 1)), deliver(3, 1, 1)), Duplicate},
		{"a node is paused just before it writes", with(one, Event{At: at(1.1), Type: Paused, Node: 2}, flagged(deliver(7, 1, 1)), deliver(15, 1, 2)), ""},
		{"a node delivers what it received while paused", with(one, Event{At: at(0.5), Type: Paused, Node: 2}, flagged(deliver(14, 1, 1)), deliver(15, 1, 2)), Duplicate},
		{"the original waits in a socket buffer after a pause", with(one, Event{At: at(0.5), Type: Paused, Node: 2}, Event{At: at(13), Type: Resuming, Node: 2}, flagged(deliver(14, 1, 1)), deliver(15, 1, 2)), ""},
		{"the original waits in a socket buffer after a power loss", with(one, Event{At: at(0.2), Type: Paused, Node: 2}, Event{At: at(0.5), Type: Heal}, flagged(deliver(14, 1, 1)), deliver(15, 1, 2)), ""},
		{"the original comes too late after a power loss", with(one, Event{At: at(1.1), Type: Paused, Node: 2}, Event{At: at(2), Type: Heal}, flagged(deliver(7, 1, 1)), deliver(15, 1, 2)), Duplicate},
		{"the original comes long after a flagged delivery", with(one, flagged(deliver(2, 1, 1)), deliver(9, 1, 2)), Duplicate},
		{"a no-ack message is lost", with(events{declare("q", Rules{NoAck: true})}, with(one, drained)...), ""},
		{"a no-ack message arrives twice", with(one, declare("q", Rules{NoAck: true}), deliver(2, 1, 1), flagged(deliver(9, 1, 2))), Duplicate},
		{"a dead letter arrives twice", with(one, declare("q", Rules{DeadLetters: true}), deliver(2, 1, 1), deliver(9, 1, 1)), ""},

		{"messages in order", with(three, ordered, deliver(2, 1, 1), deliver(3, 2, 1), deliver(4, 3, 1)), ""},
		{"messages out of order", with(three, ordered, deliver(2, 2, 1), deliver(3, 1, 1)), Reordered},
		{"a requeued message comes late", with(three, ordered, deliver(2, 2, 1), flagged(deliver(3, 1, 1))), ""},
		{"a flagged backlog out of order", with(three, declare("q", Rules{Ordered: true, Deferred: true}), flagged(deliver(2, 2, 1)), flagged(deliver(3, 1, 1))), Reordered},
		{"an unconfirmed message comes late", events{ordered, publish(1, 1, "q"), publish(1, 2, "q"), deliver(2, 2, 1), deliver(3, 1, 1)}, ""},

		{"a message that was never published", events{deliver(2, 1, 1)}, Unexpected},
		{"a message in the wrong queue", events{publish(1, 1, "other"), deliver(2, 1, 1)}, Unexpected},
		{"a corrupt body", events{{Type: Corrupt, Queue: "q"}}, Unexpected},
		{"a TTL expires on time", with(one, declare("q", Rules{Delay: time.Second}), deliver(2, 1, 1)), ""},
		{"a TTL expires early", with(one, declare("q", Rules{Delay: time.Second}), deliver(1.5, 1, 1)), ExpiredEarly},

		{"stream readers agree", with(stream, read(2, "a", 1, 0), read(2, "b", 1, 0), read(3, "a", 2, 1)), ""},
		{"a stream skips an offset", with(stream, read(2, "a", 1, 0), read(3, "a", 2, 2)), StreamOffset},
		{"stream readers disagree", with(stream, read(2, "a", 1, 0), read(3, "b", 2, 0)), StreamOffset},

		{"the active consumer changes once", with(singleActive, deliver(2, 1, 1), deliver(3, 2, 2), deliver(4, 3, 2)), ""},
		{"active consumers alternate", alternating, TwoActive},
		{"active consumers change during a fault", with(singleActive, Event{At: at(1.5), Type: Fault}, deliver(2, 1, 1), deliver(3, 2, 2), deliver(4, 3, 1)), ""},

		{"a transient queue is lost with its node", with(one, Event{At: at(2), Type: Fault, Nodes: []int{1}}, queueLost, drained), ""},
		{"a transient queue is lost with another node", with(one, Event{At: at(2), Type: Fault, Nodes: []int{2}}, queueLost, drained), QueueDropped},
		{"a transient queue is lost long after a fault", events{{At: at(2), Type: Fault, Nodes: []int{1}}, {At: at(5), Type: Recovered}, queueLost}, QueueDropped},

		{"sequential metadata", events{operation(1, 2, Create, 1, OK), operation(3, 4, Create, 2, Conflict), operation(5, 6, Delete, 0, OK), operation(7, 8, Inspect, 0, NotFound)}, ""},
		{"a read that is concurrent with a declare", events{operation(1, 4, Create, 1, OK), operation(2, 3, Inspect, 0, NotFound)}, ""},
		{"a stale read", events{operation(1, 2, Create, 1, OK), operation(3, 4, Inspect, 0, NotFound)}, NotLinearizable},
		{"declare-ok for a deleted queue", events{operation(1, 2, Create, 1, OK), operation(3, 4, Delete, 0, OK), operation(5, 6, Create, 1, OK), operation(7, 8, Inspect, 0, NotFound)}, NotLinearizable},
		{"two declares with different arguments succeed", events{operation(1, 3, Create, 1, OK), operation(2, 4, Create, 2, OK)}, NotLinearizable},
		{"an unknown declare takes effect late", events{operation(1, 2, Create, 1, Unknown), operation(3, 4, Inspect, 0, NotFound), operation(5, 6, Inspect, 0, OK)}, ""},
		{"an unknown declare is undone", events{operation(1, 2, Create, 1, Unknown), operation(3, 4, Inspect, 0, OK), operation(5, 6, Inspect, 0, NotFound)}, NotLinearizable},

		{"equal digests", events{digests(true, 5, 99)}, ""},
		{"different digests at one index", events{digests(false, 5, 98)}, Diverged},
		{"a replica lags under load", events{digests(false, 4, 98)}, ""},
		{"a replica never catches up", events{digests(true, 4, 98)}, Diverged},

		{"untimed: a confirmed message never arrives", with(untimed, with(one, drained)...), Lost},
		{"untimed: two unflagged deliveries", with(untimed, with(one, deliver(2, 1, 1), deliver(9, 1, 2))...), Duplicate},
		{"untimed: the original comes long after a flagged delivery", with(untimed, with(one, flagged(deliver(2, 1, 1)), deliver(9, 1, 2))...), ""},
		{"untimed: a node delivers what it received while paused", with(untimed, with(one, Event{At: at(0.5), Type: Paused, Node: 2}, flagged(deliver(14, 1, 1)), deliver(15, 1, 2))...), Duplicate},
		{"untimed: active consumers alternate", with(untimed, alternating...), TwoActive},
		{"untimed: active consumers alternate during a stall", with(untimed, with(alternating, declare("idle", Rules{Measured: true}))...), ""},
		{"untimed: a transient queue is lost without a fault", with(untimed, queueLost), ""},

		{"a flow repeats a message on a new connection", with(one, flow, deliver(2, 1, 1), flagged(deliver(3, 1, 2))), ""},
		{"a flow repeats a message without the flag", with(one, flow, flagged(deliver(2, 1, 1)), deliver(3, 1, 2)), Duplicate},
		{"a flow repeats an acknowledged message", with(one, flow, deliver(2, 1, 1), flagged(deliver(3, 1, 1))), AckIgnored},
		{"a flow is out of order across connections", with(three, flow, deliver(2, 2, 1), deliver(3, 1, 2)), Reordered},
		{"a flow's delivery was lost with a connection", with(three, flow, deliver(2, 2, 2), flagged(deliver(3, 1, 2))), ""},
		{"a flow is out of order long after connecting", late, Reordered},
		{"untimed: a flow's delivery may have been lost long ago", with(untimed, late...), ""},
		{"a flow's consumer is canceled", events{flow, {Type: ConsumerCanceled, Queue: "q"}}, Canceled},
		{"a flow recovers in time", with(limited, Event{At: at(2), Type: Confirm, Client: "q"}, Event{At: at(3), Type: Recovered}), ""},
		{"a flow has a long gap", with(limited, Event{At: at(2.8), Type: Confirm, Client: "q"}, Event{At: at(3), Type: Recovered}), SlowRecovery},
		{"a node returns too slowly", with(limited[1:], Event{At: at(40), Type: Recovered}), SlowRecovery},

		{"corruption after a kill", events{{Type: CorruptionReported, Node: 1}}, UncleanStart},
		{"an exit that a fault explains", events{{Type: Exit, Node: 1, Explained: true}}, ""},
		{"an exit without a reason", events{{Type: Exit, Node: 1}}, Crashed},
		{"an aborted campaign", events{{Type: Aborted}}, Incomplete},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			history := with(test.events, Event{At: at(100), Type: End})
			slices.SortStableFunc(history, func(a, b Event) int { return int(a.At - b.At) })
			found := Check(history)
			if (len(found) == 0) != (test.want == "") || slices.ContainsFunc(found, func(v Violation) bool { return v.Kind != test.want }) {
				t.Errorf("Check = %+v, want only %q", found, test.want)
			}
		})
	}
}

func TestTruncatedHistoryIsReadableButFailsTheCheck(t *testing.T) {
	var file bytes.Buffer
	rec := NewRecorder(&file)
	rec.Record(Event{Type: Start, Detail: "the replay command"})
	rec.Record(Event{Type: End})
	if err := rec.Flush(); err != nil {
		t.Fatal(err)
	}
	for cut, wantPassed := range map[int]bool{0: true, 5: false} {
		events, err := Read(bytes.NewReader(file.Bytes()[:file.Len()-cut]))
		if err != nil {
			t.Fatal(err)
		}
		if r := Judge(events); r.Passed != wantPassed || !strings.Contains(r.String(), "the replay command") {
			t.Errorf("without the last %d bytes, the report is:\n%s", cut, r)
		}
	}
}

func TestDowntimeIsMeasuredFromFaultStartAndOnlyOnTheMajoritySide(t *testing.T) {
	events := []Event{
		declare("majority", Rules{Measured: true, PublisherNode: 1, ConsumerNode: 2}),
		declare("victim", Rules{Measured: true, PublisherNode: 3, ConsumerNode: 3}),
		{At: at(10), Type: Fault, Name: "kill"}, {At: at(10), Type: Outage, Nodes: []int{3}}, {At: at(14), Type: Heal},
		{At: at(60), Since: at(20), Type: Checkpoint, Final: true},
	}
	add := func(queue string, kind Type, times ...float64) {
		for _, s := range times {
			events = append(events, Event{At: at(s), Type: kind, Client: queue, Queue: queue})
		}
	}
	add("majority", Confirm, 1, 12, 13, 14, 15, 16, 17, 18, 19)
	add("majority", Deliver, 1, 11, 12, 15, 16, 17, 18, 19) // one gap spans the Heal event
	add("victim", Confirm, 1, 18, 19)
	add("victim", Deliver, 1, 19)
	slices.SortStableFunc(events, func(a, b Event) int { return int(a.At - b.At) })

	want := []FaultStats{{Name: "kill", Count: 1, During: Gaps{2, 3}, AfterHealing: Gaps{4, 5}}}
	if got := measureFaults(events); !reflect.DeepEqual(got, want) {
		t.Errorf("measureFaults = %+v, want %+v", got, want)
	}
}
