package history

import (
	"slices"
	"testing"
)

func TestCheckMQTT(t *testing.T) {
	type events = []Event
	with := func(base events, more ...Event) events { return slices.Concat(base, more) }
	two := events{publish(1, 1, "q"), publish(1, 2, "q"), confirm(1, 1), confirm(1, 2)}
	qos1 := with(two, declare("q", Rules{AtLeastOnce: true, SessionOrdered: true}))
	qos2 := with(two, declare("q", Rules{ExactlyOnce: true, SessionOrdered: true}))
	shared := with(two, declare("q", Rules{ExactlyOnce: true}))
	drained := Event{At: at(90), Since: at(80), Type: Checkpoint, Final: true}
	open := func(e Event) Event { e.Open = true; return e }
	complete := func(queue string) Event { return Event{At: at(5), Type: Complete, Client: "p", Seq: 1, Queue: queue} }
	retaining := events{publish(1, 1), confirm(2, 1), publish(3, 2), confirm(4, 2)}
	retained := func(since float64, seq int) Event {
		return Event{At: at(9), Since: at(since), Type: Retained, Client: "p", Seq: seq, Node: 1}
	}
	reader := Event{Type: RetainedReader, Client: "p", Node: 1}

	tests := []struct {
		name   string
		events events
		want   Kind // empty if the history is correct
	}{
		{"QoS 1 repeats a message", with(qos1, deliver(2, 1, 1), deliver(2, 2, 1), deliver(9, 1, 2), drained), ""},
		{"QoS 1 loses a message", with(qos1, deliver(2, 2, 1), drained), Lost},
		{"QoS 2 delivers each message once", with(qos2, deliver(2, 1, 1), flagged(deliver(3, 2, 2)), drained), ""},
		{"QoS 2 loses a message", with(qos2, deliver(2, 1, 1), drained), Lost},
		{"QoS 2 repeats a message", with(qos2, deliver(2, 1, 1), deliver(3, 1, 1)), Repeated},
		{"QoS 2 repeats a message with DUP", with(qos2, deliver(2, 1, 1), flagged(deliver(3, 1, 2))), Repeated},
		{"QoS 2 repeats an unconfirmed message", events{declare("q", Rules{ExactlyOnce: true}), publish(1, 1, "q"), deliver(2, 1, 1), deliver(3, 1, 1)}, Repeated},
		{"a later connection gets an earlier message", with(qos2, deliver(2, 2, 1), flagged(deliver(3, 1, 2))), Reordered},
		{"members share the messages", with(shared, deliver(2, 2, 1), deliver(3, 1, 2), drained), ""},
		{"two members get one message", with(shared, deliver(2, 1, 1), deliver(3, 1, 2)), Repeated},
		{"no member gets a message", with(shared, deliver(2, 1, 1), drained), Lost},

		{"both exchanges complete", events{publish(1, 1, "q"), open(confirm(2, 1)), open(deliver(3, 1, 1)), complete(""), complete("q"), drained}, ""},
		{"PUBCOMP never arrives", events{publish(1, 1, "q"), open(confirm(2, 1)), open(deliver(3, 1, 1)), complete("q"), drained}, Stuck},
		{"PUBREL never arrives", events{publish(1, 1, "q"), open(confirm(2, 1)), open(deliver(3, 1, 1)), complete(""), drained}, Stuck},

		{"a session is resumed", events{{Type: Resume, Client: "p", Present: true}}, ""},
		{"a session is gone", events{{Type: Resume, Client: "p"}}, SessionLost},
		{"a forbidden packet", events{{Type: BadPacket, Client: "p"}}, ProtocolError},

		{"the newest retained message", with(retaining, retained(5, 2)), ""},
		{"a retained message is replaced during the subscription", with(retaining, retained(3.5, 1)), ""},
		{"a replaced retained message", with(retaining, retained(5, 1)), StaleRetained},
		{"a retained message that was never published", with(retaining, retained(5, 3)), Unexpected},
		{"a node serves the retained message", with(retaining, reader, retained(6, 2), checkpoint(5, 65)), ""},
		{"a node has no retained message", with(retaining, reader, checkpoint(5, 65)), Stuck},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			found := Check(with(tt.events, Event{At: at(100), Type: End}))
			if (tt.want == "" && len(found) > 0) || (tt.want != "" && (len(found) != 1 || found[0].Kind != tt.want)) {
				t.Errorf("got %v, want %q", found, tt.want)
			}
		})
	}
}
